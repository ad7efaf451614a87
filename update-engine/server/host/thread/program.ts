/**
 * The writer thread's program, which is a file in a checkout. Bundled programs have no files, so
 * `build/bundle/thread.ts` puts the text of the program in place of this module.
 */
export const program: URL | string = new URL('./main.ts', import.meta.url)
