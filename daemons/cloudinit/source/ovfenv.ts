import { UserError } from '#lib/errors.ts'
import { parseElements, type XmlElement, type XmlRules } from '#lib/text/xml.ts'

const TEXT_CHARACTERS_MAX = 4 * 1024 * 1024
const PROPERTIES_MAX = 10_000
/** Scripts put a user's text into a value without escaping it. */
const RULES: XmlRules = { depthMax: 64, allowsControls: true }
const OE = 'http://schemas.dmtf.org/ovf/environment/1'

/**
 * The properties of an OVF environment (DSP0243 §9.4, `ovf-env.xml`): elements `Property` in the section
 * `PropertySection`, with the attributes `oe:key` and `oe:value`, whichever prefix is bound to their namespace.
 *
 * @throws UserError with the line of a mistake
 */
export function parseOvfEnvironment(text: string): Map<string, string> {
  if (text.length > TEXT_CHARACTERS_MAX) throw new UserError('OVF environment: is too long')
  const properties = new Map<string, string>()
  const path: XmlElement[] = []
  const visit = (element: XmlElement): void => {
    const name = localName(element.name)
    // An Entity is another machine of the same appliance.
    if (name === 'Entity') return
    path.push(element)
    if (name === 'Property' && namespaceOf(path) === OE) addProperty(properties, element)
    for (const child of element.children) visit(child)
    path.pop()
  }
  visit(parseElements(text, RULES, 'OVF environment'))
  return properties
}

function addProperty(properties: Map<string, string>, element: XmlElement): void {
  const [key, value] = [attributeOf(element, 'key'), attributeOf(element, 'value')]
  // A property that the user left empty has no value.
  if (key === undefined || value === undefined) return
  if (properties.size >= PROPERTIES_MAX)
    throw new UserError(`OVF environment: more than ${PROPERTIES_MAX} properties`)
  properties.set(key, value)
}

function localName(name: string): string {
  return name.slice(name.indexOf(':') + 1)
}

/** Finds an attribute with any prefix or none, because vendors bind different ones. */
function attributeOf({ attributes }: XmlElement, name: string): string | undefined {
  for (const [key, value] of attributes) if (localName(key) === name) return value
  return undefined
}

/** The namespace of the last element of a path that begins at the root. */
function namespaceOf(path: readonly XmlElement[]): string | undefined {
  const { name } = path.at(-1)!
  const binding = name.includes(':') ? `xmlns:${name.slice(0, name.indexOf(':'))}` : 'xmlns'
  return path.findLast(({ attributes }) => attributes.has(binding))?.attributes.get(binding)
}
