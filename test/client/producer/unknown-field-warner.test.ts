import { describe, expect, it } from 'vitest'
import { expectCleanClose, makeHarness, sendAll } from '../harness.ts'

/** Sends one record for each set of extra fields. @returns the details of the warnings. */
async function warningsFor(extras: readonly object[]): Promise<unknown[]> {
  const harness = await makeHarness()
  const { cluster, client, clock, log } = harness
  cluster.addTopic('orders', [1])
  const records = extras.map((extra) => ({ topic: 'orders', value: 'v', ...extra }))
  const sent = sendAll(client.producer(), records)
  await clock.run(1_000)
  expect(sent.map(({ state }) => state)).toEqual(extras.map(() => 'done'))
  await expectCleanClose(harness)
  return log.events.filter(({ level }) => level === 'warn').map(({ fields }) => fields['detail'])
}

describe('producer: unknown fields of a record', () => {
  it.each([
    ['partiton', 'Did you mean "partition"?'],
    ['timestamp', 'Did you mean "timestampMs"?'],
    ['KEY', 'Did you mean "key"?'],
    ['header', 'Did you mean "headers"?'],
    ['delay', 'To delay the record, pass it as an option: send(record, { delay }).'],
    ['acks', 'A record has topic, key, value, headers, partition, timestampMs, dependsOn.'],
  ])('%s in two records -> both are sent, with one warning', async (name, remedy) => {
    expect(await warningsFor([{ [name]: 1 }, { [name]: 1 }])).toEqual([
      `The field "${name}" of a record is ignored. ${remedy}`,
    ])
  })

  it('every field of a produced and of a consumed record -> no warning', async () => {
    const fields = {
      key: 'k',
      headers: [],
      partition: 0,
      timestampMs: 1,
      dependsOn: null,
      offset: 7,
      leaderEpoch: 0,
    }
    expect(await warningsFor([fields])).toEqual([])
  })

  it('another name in each record -> the warnings end at 16', async () => {
    expect(await warningsFor(Array.from({ length: 40 }, (_, i) => ({ [`field${i}`]: 1 })))).toHaveLength(16)
  })
})
