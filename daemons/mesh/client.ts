// The interface for the program that writes mesh.json.

export { contains, isAddress, isUnicast } from './core/address.ts'
export { isSecret, parseSettings, SETTINGS_FILE } from './core/settings.ts'
export type { Settings } from './core/types.ts'
