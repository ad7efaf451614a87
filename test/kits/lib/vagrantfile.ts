import { execFile } from 'node:child_process'
import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { ROOT } from '../../vm/lib/image.ts'

/**
 * Stands for Vagrant: hands out objects that write down every call, one JSON line each, and calls every block. So a test sees
 * what a Vagrantfile asks for, without a provider.
 */
const RECORDER = `
require 'json'
class Recorder < BasicObject
  def initialize(path) = @path = path
  def method_missing(name, *words, **options, &block)
    path = @path + [name.to_s]
    ::STDOUT.puts ::JSON.generate([path.join('.'), *words.map(&:to_s), options]) unless words.empty? && options.empty?
    block&.call(::Recorder.new(path + words.first(1).map(&:to_s)), ::Recorder.new(@path + words.first(1).map(&:to_s)))
    ::Recorder.new(path)
  end
  def respond_to_missing?(*) = true
end
# The default discovery service is on the internet, which no test may ask.
require 'net/http'
Net::HTTP.singleton_class.prepend(Module.new do
  def start(host, *, **) = host == '127.0.0.1' ? super : abort("the test would ask #{host}")
end)
module Vagrant
  def self.require_version(*) = nil
  def self.configure(_version) = yield(Recorder.new([]))
end
load File.join(Dir.pwd, 'Vagrantfile')
`

/** A call of the Vagrantfile: what was called, with what, and its options. */
export type Call = [path: string, ...words: unknown[]]

/** `Loaded` holds Ruby's result for a Vagrantfile. */
export interface Loaded {
  code: number
  stderr: string
  calls: Call[]
}

/** A copy of the project that people get, in a folder that goes with the test. */
export async function projectFolder(t: Test, files: Record<string, string> = {}): Promise<string> {
  const folder = t.testdir(files)
  for (const name of ['Vagrantfile', 'user-data.sample', 'config.rb.sample'])
    await cp(join(ROOT, 'image/vagrant', name), join(folder, name))
  return folder
}

/** Loads the Vagrantfile of a folder as `vagrant WORDS` does. */
export async function loadVagrantfile(
  folder: string,
  words: readonly string[],
  env: NodeJS.ProcessEnv = {},
): Promise<Loaded> {
  return await new Promise(resolve => {
    const options = { cwd: folder, env: { PATH: process.env.PATH, LANG: 'C.UTF-8', ...env } }
    const child = execFile('ruby', ['-', ...words], options, (error, stdout, stderr) => {
      const calls = stdout
        .split('\n')
        .filter(Boolean)
        .map(line => JSON.parse(line) as Call)
      resolve({ code: error === null ? 0 : Number(error.code ?? 1), stderr, calls })
    })
    child.stdin?.end(RECORDER)
  })
}

/** `lacksRuby` returns the reason to skip a test if this host has no Ruby. */
export async function lacksRuby(): Promise<string | false> {
  return await new Promise(resolve =>
    execFile('ruby', ['--version'], error => resolve(error === null ? false : 'this host has no Ruby')),
  )
}
