import t from 'tap'
import { DB, revision, Scene } from '../../../../test/lib/apps/scene.ts'
import { headForDeploy } from './begin.ts'
import { failing } from './failure.ts'

t.test('after several failed deploys, the backup before the first is named too', async t => {
  const scene = new Scene()
  scene.deploy(revision(1, { db: DB }), { home: { id: 'm', name: 'core' } })
  const begin = (number: number) => {
    const wanted = revision(number, { db: DB })
    const head = {
      ...headForDeploy(scene.app, wanted, scene.view),
      phase: 'rolling',
      point: `${number}0`,
      jobsDone: ['migrate'],
    }
    return { ...scene.app, head, revisions: new Map([...scene.app.revisions, [number, wanted]]) }
  }
  const undos = [2, 3, 4].map(number => {
    const app = begin(number)
    const { head } = failing(app, scene.view, { reason: 'it exited' })
    scene.app = { ...app, head: { ...head, phase: 'running' } }
    return [head.failure.undo, head.failure.undoEarlier].map(command =>
      command?.replace('fleetctl restore shop ', ''),
    )
  })
  t.strictSame(undos, [
    ['20', undefined],
    ['30', '20'],
    ['40', '20'],
  ])
  scene.app = { ...scene.app, head: { ...begin(5).head, phase: 'running' } }
  t.equal(begin(6).head.earlierPoint, undefined, 'until a deploy has succeeded')
})
