/** iPXE's scripts have no quotes and no escapes, so a word that means something to iPXE cannot reach the kernel. */
const OPERATOR = /(?<=^| )(?:(?:\|\||&&|;)(?= |$)|#)|\\$/
/** The settings by which iPXE describes the machine, such as `${net0/mac:hexhyp}`. */
const SETTING =
  /\$\{(?:(?:net[\dX]+(?:\.dhcp)?|smbios)\/)?(?:mac|ip6?|netmask|gateway6?|dns6?|domain|hostname|ifname|next-server|uuid|serial|asset|manufacturer|product|platform|buildarch)(?::[a-z0-9]+)?\}/g

/** Says why iPXE would not pass kernel arguments on; undefined when it would. */
export function whyNotPassed(words: string): string | undefined {
  if (/[^ -~]/.test(words)) return 'must be one line of ASCII'
  const [found] = OPERATOR.exec(words) ?? /\$\{[^ }]*\}?/.exec(words.replaceAll(SETTING, 'x')) ?? []
  return found === undefined ? undefined : `has '${found}', which iPXE would not pass on to the kernel`
}

/** The first setting in kernel arguments that iPXE replaces by its value. */
export function settingIn(words: string): string | undefined {
  return words.match(SETTING)?.[0]
}
