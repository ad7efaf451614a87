import t from 'tap'
import { askSecret } from './secret.ts'

const SECRET = 'ab'.repeat(32)
const STATUS = JSON.stringify({ closed: true, epoch: 12, members: [] }, undefined, 2)

const ask = (stdout: string, code: number) =>
  askSecret({ exec: async () => ({ stdout, stderr: '', code }) }, new AbortController().signal)

t.test('a machine tells its secret, also while another is down', async t => {
  for (const code of [0, 1])
    t.strictSame(await ask(`${SECRET}\n${STATUS}\n`, code), { epoch: 12, secret: SECRET })
})

t.test('any other answer tells nothing', async t => {
  for (const stdout of ['', `${SECRET}\n`, `${SECRET}"\n${STATUS}\n`, STATUS])
    t.equal(await ask(stdout, 1), undefined)
})
