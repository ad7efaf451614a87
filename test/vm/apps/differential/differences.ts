/** `Difference` is one that remains. The plan of its project and the manual's table must both name it. */
export interface Difference {
  observations: string[]
  plan: string
  manual: string
}

export const DIFFERENCES: readonly Difference[] = [
  {
    observations: ['ends: starts of unsaid', 'ends: starts beyond on-failure:1'],
    plan: 'a container that fails is started again, however often',
    manual: 'it is started again, however often',
  },
  {
    observations: ['health: an unhealthy one without data is replaced'],
    plan: 'an instance that stays unhealthy is replaced (bare)',
    manual: 'one without data [is replaced]',
  },
  {
    observations: ['image: a rare check is healthy soon'],
    plan: 'a health check is first tried after 5 s',
    manual: 'it is first tried after 5 s',
  },
  {
    observations: ['files: root: host name'],
    plan: "the host name is the service's name",
    manual: "has the service's name",
  },
  {
    observations: ['files: root: /site: writes'],
    plan: 'root cannot write to ./site',
    manual: 'a file or folder with content is read-only',
  },
  {
    observations: ['files: number: /absent: owner', 'files: number: /absent: writes'],
    plan: "the container's user gets new folders of data",
    manual: 'gets new data and private files',
  },
  {
    observations: ['files: number: /run/secrets/token: mode'],
    plan: 'secrets have the mode 0444',
    manual: 'it has the mode 0444',
  },
  {
    observations: ["nets: web: busybox's ping"],
    plan: 'the firewall takes NET_RAW away',
    manual: 'only if `cap_add` has it',
  },
  {
    observations: ['settings: narrow: search domain'],
    plan: 'dns_search is ignored',
    manual: '`dns_search`',
  },
  {
    observations: ["names: the visitor's address"],
    plan: 'mode: host',
    manual: "shows the visitor's address",
  },
  {
    observations: ['hooks: a step without a user: id', 'hooks: a step without a working_dir: folder'],
    plan: "a step of pre_start inherits the service's user",
    manual: 'a step of `pre_start` inherits',
  },
  {
    observations: ['hooks: a changed step'],
    plan: 'pre_stop also runs when a deploy replaces the container',
    manual: 'it runs before each stop',
  },
  {
    observations: ['hooks: containers after a failed pre_stop'],
    plan: 'its failure does not keep the container from stopping',
    manual: 'the container stops all the same',
  },
]
