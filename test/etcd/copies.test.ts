// These tests cover restored and cloned machines: a member with rolled-back data, and two with the same data.

import { cp, rename, rm } from 'node:fs/promises'
import t from 'tap'
import { ownFolder, Place } from './lib/program.ts'

t.test('a member with older data, and a copy of one beside it', async t => {
  const folder = await ownFolder(t)
  const places = ['n1', 'n2', 'n3'].map(name => new Place(name, folder))
  const [n1, n2, n3] = places as [Place, Place, Place]
  // The leader must not change, because it knows how far the other members' logs reached.
  const flags = [
    '--initial-cluster',
    places.map(({ entry }) => entry).join(','),
    '--election-timeout',
    '2000',
  ]
  const [p1, p2, p3] = places.map(place => place.start(t, flags)) as ReturnType<Place['start']>[]
  for (const program of [p1!, p2!, p3!]) await program.says('published')
  t.equal(await n1.set('/a', '1'), 201)

  const twin = new Place('n2', `${folder}/clone`)
  await cp(n2.folder, twin.folder, { recursive: true })
  const copy = twin.start(t, flags)
  const why =
    /a second process speaks as member \w+, which runs at http:.*: it has a copy of the data directory/
  await copy.says(why)
  await p1!.says(why)
  t.match(p1!.log, /refused 127\.0\.0\.1: a second process/)
  t.equal(await n2.get('/a'), '1', 'the member goes on')
  await copy.kill()

  p3!.signal('SIGTERM')
  await p3!.ended()
  const old = `${n3.folder}-old`
  await cp(n3.folder, old, { recursive: true })
  const later = n3.start(t, flags)
  await later.says('published')
  for (let count = 0; count < 10; count++) t.equal(await n3.set(`/later${count}`, 'x'), 201)
  later.signal('SIGTERM')
  await later.ended()
  await rm(n3.folder, { recursive: true })
  await rename(old, n3.folder)
  const setBack = n3.start(t, flags)
  t.equal(await setBack.ended(), 1)
  t.match(
    setBack.log.trim().split('\n').at(-1),
    /entry \d+ is committed, the log ends with \d+: the data of this member are older than what it has acknowledged; .* Move .*n3 away and start with --rejoin$/,
  )
  t.notMatch(setBack.log, /\n\s+at /, 'no stack')
  await rm(n3.folder, { recursive: true })
  const again = n3.start(t, [...flags, '--rejoin'])
  await again.says('published')
  t.equal(await n3.get('/later9'), 'x')
})
