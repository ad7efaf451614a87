/** `LINE` matches a line of authorized_keys(5): options, type, the key in base64, a comment. */
const LINE =
  /^(?:[^"\s]+(?:"[^"]*"[^"\s]*)*[ \t]+)?((?:ssh|ecdsa|sk)-[a-z0-9@.-]+)[ \t]+([A-Za-z0-9+/]+={0,2})(?:[ \t].*)?$/
const LENGTH_BYTES = 4

/** A key as sshd reads it: with plain spaces, whatever a web page had between its parts. */
export function keyLine(text: string): string {
  return text
    .replaceAll(/[\u200b\ufeff]/g, '')
    .replaceAll(/[\u00a0\u2000-\u200a\u202f\u3000]/g, ' ')
    .trim()
}

/** `keyProblem` says why a line is not a public key that sshd takes; undefined when it is one. */
export function keyProblem(line: string): string | undefined {
  const [, type, base64] = LINE.exec(line) ?? []
  if (type === undefined || base64 === undefined) return 'is not an SSH public key'
  if (base64.length % 4 !== 0) return 'is a truncated SSH public key'
  const fields = fieldsOf(Buffer.from(base64, 'base64'))
  if (fields === undefined || fields.length < 2) return 'is a truncated SSH public key'
  if (fields[0] !== type) return `is marked ${type} but holds a key of another type`
  return type === 'ssh-dss' ? 'has a type that sshd no longer accepts' : undefined
}

/** `fieldsOf` reads length-prefixed strings. It returns undefined if they do not fill the bytes exactly. */
function fieldsOf(bytes: Buffer): string[] | undefined {
  const fields: string[] = []
  let at = 0
  while (at + LENGTH_BYTES <= bytes.length) {
    const length = bytes.readUInt32BE(at)
    at += LENGTH_BYTES
    fields.push(bytes.toString('latin1', at, at + length))
    at += length
  }
  return at === bytes.length ? fields : undefined
}
