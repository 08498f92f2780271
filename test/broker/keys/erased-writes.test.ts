import { expect, it } from 'vitest'
import { start, valuesOf } from './erasable-topic.ts'

it('a write has the id of an erased record -> it fails until the erasure is complete, and is then stored', async () => {
  const { cluster, topic } = await start()
  await topic.append('ada', ['secret'], { id: 'a' })
  await topic.append('bob', ['kept'], { id: 'a' })
  await topic.erase('ada')
  for (const write of [
    () => topic.append('ada', ['secret'], { id: 'a' }),
    () => topic.append('ada', ['new'], { id: 'a', ifVersion: null }),
    () => topic.send('new', { key: 'ada', id: 'a' }),
    () => topic.send('new', { key: 'ada', id: 'a', delay: '1s' }),
    () => topic.update('ada', () => 'new', { id: 'a' }),
  ])
    await expect(write()).rejects.toMatchObject({ code: 'DUPLICATE_RESOURCE', definite: true })
  expect(await topic.append('bob', ['kept'], { id: 'a' })).toMatchObject({ duplicate: true })
  for (const duplicate of [false, true])
    expect(await topic.append('ada', ['other id'], { id: 'b' })).toMatchObject({ duplicate })
  await cluster.advanceTime('1d')
  expect(await topic.append('ada', ['new'], { id: 'a' })).toMatchObject({ duplicate: false })
  expect(await valuesOf(topic)).toEqual(['kept', 'other id', 'new'])
})
