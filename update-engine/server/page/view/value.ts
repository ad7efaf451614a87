/** Returns the value of the input or select element that an event comes from. */
export function textOf({ currentTarget }: Event): string {
  return (currentTarget as HTMLInputElement | HTMLSelectElement).value
}
