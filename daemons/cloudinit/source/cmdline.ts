export interface CommandLine {
  /** The URL of the configuration. If several are given, the last one wins. */
  configUrl?: string
  /** `coreos.configdrive=`: whether one is looked for; absent: only in a virtual machine. */
  configDrive?: boolean
  /** `coreos.oem.id=`: the platform, when the machine does not say it by itself. */
  oemId?: string
  /** Each `sshkey="…"`, lines of authorized_keys for `core` (key set `proc-cmdline`). */
  sshKeys: string[]
  /** Each `coreos.autologin[=TTY]`; the empty name means all consoles. */
  autologin: string[]
  /** `coreos.first_boot=1`: the boot loader takes this for the first start. */
  firstBoot: boolean
}

/** The name of the set of keys of `core` that the command line gives. */
export const COMMAND_LINE_KEYS = 'proc-cmdline'

const CONSOLE_USER = 'core'
/** The kernel's own limit is 2 to 4 KiB (COMMAND_LINE_SIZE). */
const LINE_CHARACTERS_MAX = 64 * 1024
/** `PREFIX` matches the prefixes under which CoreOS, Ignition, Flatcar and this system know the same argument. */
const PREFIX = /^(coreos|ignition|flatcar|orlop)\./
const OFF = new Set(['0', 'no', 'off', 'false', 'n'])

/** `parseCommandLine` reads /proc/cmdline. It ignores the arguments of other programs, and invalid values. */
export function parseCommandLine(text: string): CommandLine {
  const line: CommandLine = { sshKeys: [], autologin: [], firstBoot: false }
  for (const word of splitWords(text.slice(0, LINE_CHARACTERS_MAX))) {
    const equals = word.indexOf('=')
    const name = (equals < 0 ? word : word.slice(0, equals)).replaceAll('_', '-')
    const value = equals < 0 ? undefined : word.slice(equals + 1)
    readArgument(line, name.replace(PREFIX, 'orlop.'), value)
  }
  return line
}

function readArgument(line: CommandLine, name: string, value: string | undefined): void {
  switch (name) {
    case 'cloud-config-url':
    case 'orlop.config.url':
      if (value) line.configUrl = value
      break
    case 'orlop.configdrive':
      if (value !== '') line.configDrive = isOn(value)
      break
    case 'orlop.oem.id':
    case 'orlop.platform.id':
      if (value) line.oemId = value
      break
    case 'sshkey':
      if (value?.trim()) line.sshKeys.push(value.trim())
      break
    case 'orlop.autologin':
      line.autologin.push(value ?? '')
      break
    case 'orlop.first-boot':
    case 'orlop.firstboot':
      line.firstBoot = isOn(value)
      break
  }
}

/** A systemd credential. Autologin needs two for each console. */
export interface Credential {
  name: string
  value: string
}

/**
 * `autologinCredentials` returns the credentials that make the consoles of `coreos.autologin` log in without a
 * password. It ignores names that are not consoles.
 */
export function autologinCredentials({ autologin }: CommandLine): Credential[] {
  return autologin.flatMap(tty => {
    const scope = scopeOf(tty.replace(/^\/dev\//, ''))
    if (scope === undefined) return []
    return [
      { name: `${scope}agetty.autologin`, value: CONSOLE_USER },
      { name: `${scope}login.noauth`, value: 'yes' },
    ]
  })
}

function scopeOf(tty: string): string | undefined {
  if (tty === '') return ''
  if (tty === 'console') return 'tty.console.'
  if (/^tty\d{1,2}$/.test(tty)) return `tty.virtual.${tty}.`
  return /^[a-z]{2,8}[A-Z]*\d{1,3}$/.test(tty) ? `tty.serial.${tty}.` : undefined
}

/** An argument without a value is on. */
function isOn(value: string | undefined): boolean {
  return value === undefined || !OFF.has(value.toLowerCase())
}

/**
 * Words between white space. Double quotes keep white space in a word, may appear anywhere in it, and are removed
 * (systemd reads the line like this; the kernel wants them at the start of a value). One that is never closed reaches
 * to the end.
 */
export function splitWords(text: string): string[] {
  const words: string[] = []
  let word: string | undefined
  let isQuoted = false
  for (const character of text) {
    if (character === '"') {
      isQuoted = !isQuoted
      word ??= ''
    } else if (!isQuoted && /[\s\0]/.test(character)) {
      if (word !== undefined) words.push(word)
      word = undefined
    } else {
      word = (word ?? '') + character
    }
  }
  if (word !== undefined) words.push(word)
  return words
}
