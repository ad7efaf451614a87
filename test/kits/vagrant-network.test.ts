// The machines' networks, passed through Vagrant's own code for VirtualBox. VirtualBox itself is not needed.

import { execFile } from 'node:child_process'
import { appendFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { FILE_TIMEOUT_MS } from '../vm/lib/guest.ts'
import { projectFolder } from './lib/vagrantfile.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const run = promisify(execFile)
const skip = await run('sh', ['-c', 'command -v vagrant']).then(
  () => false as const,
  () => 'this host has no Vagrant',
)

/** Stands in for VirtualBox 7.0, and ends Vagrant with the kinds of the cards that it would make. */
const CHECK = `
require 'ostruct'
at_exit do
  require Vagrant.source_root.join('plugins/providers/virtualbox/action/network').to_s
  project = ObjectSpace.each_object(Vagrant::Environment).first
  config = project.vagrantfile.machine_config(:'core-01', :virtualbox, project.boxes, nil, false)[:config]
  action = VagrantPlugins::ProviderVirtualBox::Action::Network.new(nil, {})
  action.define_singleton_method(:load_net_conf) { self.class::HOSTONLY_DEFAULT_RANGE }
  driver = OpenStruct.new(version: '7.0.20')
  driver.define_singleton_method(:enable_adapters) { |all| abort "cards: #{all.map { |one| one[:type] }.join(' ')}" }
  machine = OpenStruct.new(config: config, provider: OpenStruct.new(driver: driver))
  machine.provider_config = config.vm.get_provider_config(:virtualbox)
  action.call(machine: machine, ui: Vagrant::UI::Silent.new)
rescue Vagrant::Errors::VagrantError => error
  abort error.message
end
`

t.test('Vagrant accepts the addresses on a host that lists no ranges', { skip }, async t => {
  const cwd = await projectFolder(t, { 'host.rb': "VBOX_NETWORKS = 'none'\n" })
  await appendFile(join(cwd, 'Vagrantfile'), CHECK)
  await writeFile(join(cwd, 'VBoxManage'), '#!/bin/sh\necho 7.0.20r1\n', { mode: 0o755 })
  const env = {
    ...process.env,
    PATH: `${cwd}:${process.env.PATH}`,
    RUBYOPT: '-r./host.rb',
    VAGRANT_HOME: join(cwd, 'home'),
    VAGRANT_CHECKPOINT_DISABLE: '1',
    VAGRANT_DEFAULT_PROVIDER: 'virtualbox',
  }
  await t.rejects(run('vagrant', ['status', 'core-01'], { cwd, env }), { stderr: /^cards: nat intnet$/m })
})
