import { type DescField, type DescMessage, ScalarType } from '@bufbuild/protobuf'
import { BinaryReader } from '@bufbuild/protobuf/wire'

/**
 * `jsonPieces` turns an encoded response into the JSON that `toJsonString` makes with `useProtoFieldName`, piece by piece.
 * Decoding a large range first would take ten times its size, and hold up the member for seconds.
 *
 * @param bytes as our encoders write them: fields in order, no defaults, and no lists of numbers
 */
export function* jsonPieces(schema: DescMessage, bytes: Uint8Array): Generator<string, void> {
  const reader = new BinaryReader(bytes)
  let text = '{'
  let last: DescField | undefined
  while (reader.pos < reader.len) {
    const [number] = reader.tag()
    const field = schema.fields.find(field => field.number === number)!
    if (last !== undefined) text += field === last ? ',' : `${endOf(last)},`
    if (field !== last) text += `"${field.name}":${field.fieldKind === 'list' ? '[' : ''}`
    last = field
    if (field.message === undefined) text += scalarText(field, reader)
    else {
      yield text
      text = ''
      yield* jsonPieces(field.message, reader.bytes())
    }
  }
  yield `${text}${endOf(last)}}`
}

function endOf(field: DescField | undefined): string {
  return field?.fieldKind === 'list' ? ']' : ''
}

function scalarText(field: DescField, reader: BinaryReader): string {
  switch (field.scalar) {
    case ScalarType.INT64:
      return `"${reader.int64()}"`
    case ScalarType.UINT64:
      return `"${reader.uint64()}"`
    case ScalarType.UINT32:
      return `${reader.uint32()}`
    case ScalarType.BOOL:
      return `${reader.bool()}`
    case ScalarType.STRING:
      return JSON.stringify(reader.string())
    case ScalarType.BYTES: {
      const { buffer, byteOffset, length } = reader.bytes()
      return `"${Buffer.from(buffer, byteOffset, length).toString('base64')}"`
    }
    default: {
      const value = reader.int32()
      return JSON.stringify(field.enum?.value[value]?.name ?? value)
    }
  }
}
