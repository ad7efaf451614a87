/**
 * Units that CoreOS had and this system lacks, each with an explanation. Commands for them are skipped, unless the
 * configuration supplies a unit of that name.
 */
const GONE: Readonly<Record<string, string>> = {
  'early-docker.service': 'there is no second Docker for flannel',
  'early-docker.socket': 'there is no second Docker for flannel',
  'early-docker.target': 'there is no second Docker for flannel',
  'docker-tcp.socket': 'there is no unit of this name in the image: give its content',
  'etcd-member.service': 'the unit is etcd2.service, and is not a container',
  'settimezone.service': 'there is no unit of this name in the image: give its content',
  'rkt-api.service': 'rkt is not in the image',
  'rkt-metadata.service': 'rkt is not in the image',
  'rkt-metadata.socket': 'rkt is not in the image',
}

/** `whyGone` says why there is no unit of this name in the image; undefined for all others. */
export function whyGone(unit: string): string | undefined {
  return Object.hasOwn(GONE, unit) ? GONE[unit] : undefined
}
