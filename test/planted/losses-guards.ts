import { edits, type Mistake } from '../lib/planted/bug.ts'

/** Mistakes in the code that guards ports, and deletes files of updates and of the host. */
export const GUARDS_LOSSES: readonly Mistake[] = [
  {
    name: 'shortestPathWins',
    edits: edits('daemons/apps/ingress/web.ts', [
      'b.path.length - a.path.length',
      'a.path.length - b.path.length',
    ]),
    test: 'daemons/apps/ingress/config.test.ts',
    grep: '/for routes/',
  },
  {
    name: 'noRedirectToHttps',
    edits: edits('daemons/apps/ingress/web.ts', ['const needsHttps = !isPlain', 'const needsHttps = false']),
    test: 'daemons/apps/ingress/config.test.ts',
    grep: '/for routes/',
  },
  {
    name: 'olderProxySeesGuardedHost',
    edits: edits('daemons/lib/apps/ingress/rules.ts', ['return guard !== undefined || ', 'return ']),
    test: 'daemons/lib/apps/plan/guards.test.ts',
    grep: '/shows each rule/',
  },
  {
    name: 'guardWaitsForRollOut',
    edits: edits('daemons/lib/apps/ingress/wants.ts', ['guarded === undefined ? own :', 'true ? own :']),
    test: 'daemons/lib/apps/plan/guards.test.ts',
    grep: '/from the start/',
  },
  {
    name: 'passwordIsNotAsked',
    edits: edits('daemons/apps/ingress/web.ts', ['...passwordRules(guard, keep),', '']),
    test: 'daemons/apps/ingress/config.test.ts',
    grep: '/for guards/',
  },
  {
    name: 'postIsRetried',
    edits: edits('daemons/apps/ingress/web.ts', [
      '...serversOf(route),',
      "'retry-on empty-response', ...serversOf(route),",
    ]),
    test: 'daemons/apps/ingress/config.test.ts',
    grep: '/for routes/',
  },
  {
    name: 'appdObeysPages',
    edits: edits('daemons/apps/api/host/server.ts', ['refusePages(exchange.request)', '']),
    test: 'test/apps/pages.test.ts',
    grep: '/appd takes/',
  },
  {
    name: 'everyContainerIsTrusted',
    edits: edits('daemons/mesh/kernel/firewall.ts', [' ip saddr @trusted return', ' return']),
    test: 'daemons/mesh/kernel/kernel.test.ts',
    grep: '/whole input/',
  },
  {
    name: 'inputSkipsGuard',
    edits: edits('daemons/mesh/kernel/firewall.ts', ["'tcp dport @ports jump guard',", '']),
    test: 'daemons/mesh/kernel/kernel.test.ts',
    grep: '/whole input/',
  },
  {
    name: 'brokenPolicyOpensPorts',
    edits: edits('daemons/lib/firewall/host/policy.ts', ['{ closed: true,', '{ closed: false,']),
    test: 'daemons/mesh/host/guard.test.ts',
    grep: '/empty policy/',
  },
  {
    name: 'dockerPassesFirewall',
    edits: edits('daemons/mesh/kernel/outside.ts', ["'ct status dnat goto outside',", '']),
    test: 'test/mesh/policy.test.ts',
  },
  {
    name: 'proxyIsRoot',
    edits: edits('daemons/mesh/kernel/accounts.ts', ['haproxy: 235,', '']),
    test: 'test/mesh/policy.test.ts',
  },
  {
    name: 'deployKeyIsUnrestricted',
    edits: edits('daemons/fleetctl/deploy-key/host/main.ts', ['isRestricted: true', 'isRestricted: false']),
    test: 'daemons/fleetctl/deploy-key/host/main.test.ts',
    grep: '/is restricted/',
  },
  {
    name: 'deployKeyServesAnyApp',
    edits: edits('daemons/fleetctl/deploy-key/host/main.ts', ['one.app === app && ', '']),
    test: 'daemons/fleetctl/deploy-key/host/main.test.ts',
    grep: '/other keys/',
  },
  {
    name: 'deployKeyTakesAnyOption',
    edits: edits('build/cluster/deploy-keys.ts', ['!OPTIONS.test(options)', 'false']),
    test: 'build/cluster/host/deploy-keys.test.ts',
    grep: '/is refused/',
  },
  {
    name: 'daemonDropsPolicy',
    edits: edits('daemons/mesh/kernel/plan.ts', [
      'settings.ports, firewall)',
      'settings.ports, FIREWALL_OFF)',
    ]),
    test: 'test/mesh/policy.test.ts',
  },
  {
    name: 'lostStateOpensMesh',
    edits: edits('daemons/mesh/host/boot.ts', ['await file.guarded(settings)', 'settings']),
    test: 'daemons/mesh/host/guard.test.ts',
    grep: '/missing state/',
  },
  {
    name: 'lostDiskIsRecreated',
    edits: edits('build/vm/machine/first-start.ts', ['hasBase && hasRecord', 'false']),
    test: 'build/vm/machine/host/disk.test.ts',
    grep: '/not recreated/',
  },
  {
    name: 'damagedRootIsIgnored',
    edits: edits('update-engine/agent/roots.ts', ['versionOf(stored) === DAMAGED', 'false']),
    test: 'update-engine/agent/install.test.ts',
    grep: '/damaged stored root/',
  },
  {
    name: 'revokedTokenWorksAgain',
    test: 'update-engine/server/server.test.ts',
    grep: '/who may look/',
    edits: edits('update-engine/server/host/tokens.ts', [
      'this.#known.get(digest) === mark',
      'this.#known.has(digest)',
    ]),
  },
  {
    name: 'lostListOfExtensionsIsEmpty',
    test: 'update-engine/extensions/store.test.ts',
    grep: '/lost list/',
    edits: edits('update-engine/extensions/sets.ts', ["? 'lost' : 'new'", "? 'new' : 'new'"]),
  },
  {
    name: 'removedExtensionDeletesOtherLinks',
    test: 'update-engine/extensions/host/activate.test.ts',
    grep: '/links/',
    edits: edits('update-engine/extensions/host/activate.ts', ["=== join('/', etc, path)", "!== ''"]),
  },
]
