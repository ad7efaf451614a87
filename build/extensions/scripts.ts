/** Changes of a machine that no extension can make. */
const DEEDS =
  /^(adduser|addgroup|useradd|groupadd|usermod|chown|chgrp|chmod|setcap|ucf|ucfr|update-alternatives|dpkg-statoverride|db_(get|input|go)|update-initramfs|dkms|mkdir|install|touch|ln|cp|mv|sed)$/
/** Shell words that may precede a command. */
const BEFORE = /^(if|then|else|elif|do|while|until|!|\{|\(|&&|\|\||exec|command)$/
/**
 * Lines that debhelper writes: presets, sysusers.d and tmpfiles.d do their work, and the build looks for those
 * itself.
 */
const GENERATED = /^# Automatically added by .*?^# End automatically added section$/gms

/**
 * The commands of an installation script that would change the machine: one line each, for people who decide whether an
 * extension needs them. A script is never run, and this is not a shell: it finds commands in their usual positions.
 */
export function deedsOf(script: string): string[] {
  const lines = script.replaceAll(GENERATED, '').replaceAll('\\\n', ' ').split('\n')
  const found = lines.flatMap(line => {
    if (/^\s*#/.test(line)) return []
    return line
      .split(/;|&&|\|\|/)
      .map(part => part.trim().split(/\s+/))
      .map(words => words.slice(words.findIndex(word => !BEFORE.test(word))))
      .filter(([program = '']) => DEEDS.test(program.slice(program.lastIndexOf('/') + 1)))
      .map(words => words.join(' '))
  })
  return [...new Set(found)]
}
