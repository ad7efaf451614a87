import { edits, type Mistake } from '../lib/planted/bug.ts'

const CLOUDINIT = 'daemons/cloudinit'
const COMPILE_TEST = `${CLOUDINIT}/mesh.test.ts`
const APPLY_TEST = `${CLOUDINIT}/apply/host/mesh.test.ts`

/** Mistakes in how user data sets up the mesh. */
export const MESH_CONFIG_MISTAKES: readonly Mistake[] = [
  {
    name: 'missingSecretOnlyWarns',
    edits: edits(`${CLOUDINIT}/cloudconfig/mesh.ts`, [
      "('secret')) findings.error(",
      "('secret')) findings.warning(",
    ]),
    test: COMPILE_TEST,
    grep: '/leave the cluster open/',
  },
  {
    name: 'findingShowsSecret',
    edits: edits(`${CLOUDINIT}/config.ts`, ['hide(one.message)', 'one.message']),
    test: COMPILE_TEST,
    grep: '/shows the secret/',
  },
  {
    name: 'dryRunShowsSecret',
    edits: edits(`${CLOUDINIT}/plan/describe.ts`, ['hideSecrets(text)', 'text']),
    test: COMPILE_TEST,
    grep: '/shows the secret/',
  },
  {
    name: 'lateUnitsStartBeforeGuard',
    edits: edits(`${CLOUDINIT}/apply/host/mesh.ts`, ["stage === 'local'", 'stage !== undefined']),
    test: APPLY_TEST,
  },
  {
    name: 'unitsStartWithoutMeshFile',
    edits: edits(`${CLOUDINIT}/apply/host/apply.ts`, ['isMeshFile(step) && !isDone', 'false']),
    test: APPLY_TEST,
  },
]
