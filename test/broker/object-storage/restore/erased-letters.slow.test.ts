import { expect, it } from 'vitest'
import { letter, sendAll } from '../../../client/dead-letters/letters.ts'
import { toArray } from '../../../support/promises.ts'
import { backUp, fillTopic, NEW, OLD, restoreOn, startSite, topicOf } from './site.ts'

it('an earlier letter is removed after a backup, and the log has not grown -> the next backup lacks it', async () => {
  const old = await startSite({ url: OLD, settings: { 'log.cleaner.erase.max.lag.ms': 30 * 60_000 } })
  await fillTopic(old, 't', { 'key.index': 'true' })
  await old.done(old.admin.createTopic({ name: 'failed', partitions: 1 }))
  for (const key of ['ada', 'bob', 'cy'])
    await old.done(
      sendAll(old.client, [letter(key, { key, deadLetterTopic: 'failed', source: { topic: 't' } })]),
    )
  for (const key of ['cy', 'ada']) {
    await old.done(topicOf(old, 't').erase(key))
    await old.pass(60_000)
    await backUp(old)
  }
  const site = await startSite({ url: NEW, after: old })
  // Without the source, no marker can remove a letter in the new cluster.
  await restoreOn(site, { from: OLD, topic: 'failed' })
  const letters = await site.done(toArray(topicOf(site, 'failed').records({ follow: false })))
  expect(letters.map(({ value }) => value)).toEqual(['bob'])
})
