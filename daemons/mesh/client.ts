// What the program that writes mesh.json may know of it.

export { contains, isAddress, isUnicast } from './core/address.ts'
export { isSecret, parseSettings, SETTINGS_FILE } from './core/settings.ts'
export type { Settings } from './core/types.ts'
