import { createPrivateKey, type KeyObject } from 'node:crypto'
import { basename } from 'node:path'
import type { ReadStream } from 'node:tty'
import { UserError } from '#lib/errors.ts'
import { readBounded } from '#lib/host/text.ts'
import { decodeText } from '#lib/text/decode.ts'
import type { KeyFile } from '../keyfile.ts'
import { openKeyFile } from '../keyfile.ts'
import { type Signer, signerOf } from '../signing.ts'

/** Asks a person for one line that is not shown. */
export type Ask = (question: string) => Promise<string>

/** A passphrase from a file or the environment. */
interface Given {
  text: string
  source: string
  /** The file's bytes as they are, with any byte-order mark: a key may have been encrypted with those. */
  literal?: string
}

const LETTERS_MIN = 8
const TRIES_MAX = 3
const HINT = 'type it at a terminal, set ORLOP_PASSPHRASE, or use --passphrase-file'

/**
 * `Passphrases` gets passphrases from a file, the environment or a prompt. A typed one is reused for all keys it opens.
 */
export class Passphrases {
  readonly #given: Given | undefined
  readonly #ask: Ask | undefined
  readonly #typed: string[] = []

  /** @param ask undefined when nobody is there to be asked */
  constructor(given: Given | undefined, ask: Ask | undefined) {
    this.#given = given
    this.#ask = ask
  }

  /** From `--passphrase-file`, else `ORLOP_PASSPHRASE`, else a person at the terminal. */
  static async find(
    file: string | undefined,
    environment: NodeJS.ProcessEnv,
    ask: Ask | undefined,
  ): Promise<Passphrases> {
    if (file !== undefined) {
      const bytes = await readBounded(file)
      const literal = bytes.toString('utf8').replace(/\r?\n$/, '')
      const decoded = decodeText(bytes)
      // A file of random bytes is a passphrase too.
      const text = 'text' in decoded ? decoded.text.replace(/\n$/, '') : literal
      return new Passphrases({ text, source: file, literal }, undefined)
    }
    const text = environment.ORLOP_PASSPHRASE
    return new Passphrases(text ? { text, source: 'ORLOP_PASSPHRASE' } : undefined, ask)
  }

  /** The private key in a file. @throws UserError when no passphrase opens it */
  async open(key: KeyFile, file: string): Promise<Signer> {
    if ('plain' in key.secret) return signerOf(openKeyFile(key, '', file)!)
    const opened = await this.#try(passphrase => openKeyFile(key, passphrase, file), key.name, file)
    return signerOf(opened)
  }

  /**
   * Like `open`, for a PEM key, which other programs read too and which may be unencrypted. @throws UserError also when
   * the text is not a key
   */
  async openPem(text: string, file: string): Promise<KeyObject> {
    if (!text.includes('ENCRYPTED')) {
      const key = readPem(text, undefined)
      if (key !== undefined) return key
      throw new UserError(`${file} is not a private key`, 'PEM is expected')
    }
    return await this.#try(passphrase => readPem(text, passphrase), basename(file, '.key'), file)
  }

  /** Tries the known passphrases, or prompts, until `open` succeeds. */
  async #try<T>(open: (passphrase: string) => T | undefined, name: string, file: string): Promise<T> {
    const given = this.#given
    const known = given === undefined ? this.#typed : new Set([given.text, given.literal ?? given.text])
    for (const passphrase of known) {
      const opened = open(passphrase)
      if (opened !== undefined) return opened
    }
    if (this.#given !== undefined)
      throw new UserError(`the passphrase in ${this.#given.source} does not open ${file}`)
    if (this.#ask === undefined) throw new UserError(`${file} is protected by a passphrase`, HINT)
    for (let left = TRIES_MAX; left > 0; left--) {
      const passphrase = await this.#ask(`Passphrase of ${name}: `)
      const opened = open(passphrase)
      if (opened === undefined) continue
      this.#typed.push(passphrase)
      return opened
    }
    throw new UserError(`${file}: wrong passphrase, ${TRIES_MAX} times`)
  }

  /** A passphrase for new keys; a person has to type it twice. @param what they are, for the question */
  async choose(what: string): Promise<string> {
    if (this.#given !== undefined) return checkLength(this.#given.text, this.#given.source)
    if (this.#ask === undefined) throw new UserError(`${what} must be protected by a passphrase`, HINT)
    const first = checkLength(await this.#ask(`New passphrase for ${what}: `), 'the passphrase')
    if ((await this.#ask('Repeat the passphrase: ')) !== first)
      throw new UserError('the two passphrases differ', 'nothing was changed: try again')
    this.#typed.push(first)
    return first
  }
}

function readPem(key: string, passphrase: string | undefined): KeyObject | undefined {
  try {
    return createPrivateKey({ key, format: 'pem', passphrase })
  } catch {
    return undefined
  }
}

function checkLength(text: string, source: string): string {
  if (text.length >= LETTERS_MIN) return text
  throw new UserError(`${source} must have at least ${LETTERS_MIN} characters`, 'five words are better')
}

const [INTERRUPT, END, BACKSPACE] = ['\x03', '\x04', /[\b\x7f]/]

/** Asks at a terminal without showing what is typed. */
export function askAt(input: ReadStream, output: { write(text: string): void }): Ask {
  return async question => {
    // The echo goes off first, or the terminal would show an answer that comes at once.
    input.setRawMode(true)
    output.write(question)
    input.setEncoding('utf8')
    input.resume()
    try {
      return await new Promise<string>((resolve, reject) => {
        let line = ''
        const onData = (text: string) => {
          for (const letter of text) {
            if (letter === INTERRUPT || letter === END) {
              input.off('data', onData)
              return reject(new UserError('interrupted', 'nothing was changed'))
            }
            if (letter === '\r' || letter === '\n') {
              input.off('data', onData)
              return resolve(line)
            }
            line = BACKSPACE.test(letter) ? [...line].slice(0, -1).join('') : line + letter
          }
        }
        input.on('data', onData)
      })
    } finally {
      input.setRawMode(false)
      input.pause()
      output.write('\n')
    }
  }
}
