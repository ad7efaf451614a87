/** `UnitFiles` manages the directory in which systemd finds the units, and the agent's saved state beside it. */
export interface UnitFiles {
  /** Texts of the units in the directory, by name. */
  list(): Promise<Map<string, string>>
  write(name: string, text: string): Promise<void>
  /** Succeeds if the file does not exist. */
  remove(name: string): Promise<void>
  /** Returns the path of a unit's file, as passed to systemd. */
  path(name: string): string
  /** Returns the text last passed to `remember`, or undefined after a boot. */
  recall(): Promise<string | undefined>
  remember(text: string): Promise<void>
}
