import { describe, expect, it } from 'vitest'
import type { Client, ProducerRecord } from '../../../src/index.ts'
import { parseReplayedRecord, topicProgressGroup } from '../../../src/model/queues/dead-letter-format.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'
import { logOfWarnings } from '../shop.ts'
import { BILLING, DLQ, letter, RETRY, recordsOf, sendAll, valuesOf } from './letters.ts'

const SHARED = 'failed'
const MAIL_RETRY = 'retry.orders.mail'
const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i))

function scenario(
  body: (client: Client, sim: Simulation) => Promise<void>,
  { seed = 1 } = {},
): () => Promise<void> {
  const topics = [
    ...[DLQ, RETRY, MAIL_RETRY].map((name) => ({ name, partitions: 1 })),
    ...['orders', SHARED].map((name) => ({ name, partitions: 3 })),
  ]
  const settings = {
    'offsets.topic.num.partitions': 1,
    'transaction.state.log.num.partitions': 1,
    'offsets.retention.minutes': 1,
    'offsets.retention.check.interval.ms': 1_000,
  }
  return async () => {
    await simulate({ seed, brokers: 1, topics, settings, faults: [] }, (sim) => body(sim.client(), sim))
  }
}

const at = (offset: number, partition = 0) => ({ ...BILLING, letter: { partition, offset } })
const valuesIn = async (client: Client, topic: string, partition = 0) =>
  valuesOf(await recordsOf(client, topic, partition))
const pendingIn = async (client: Client, deadLetterTopic = DLQ) =>
  valuesOf((await client.deadLetters.list({ deadLetterTopic, limit: 10_000 })).letters)
const fill = (client: Client, values: readonly string[], key: string | null = null) =>
  sendAll(
    client,
    values.map((value) => letter(value, { key })),
  )

/** Bytes that no codec can shrink. */
function noise(length: number): Uint8Array {
  let state = 1
  return Uint8Array.from({ length }, () => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0
    return state >>> 24
  })
}

describe('deadLetters.replay', () => {
  it(
    'a letter without its record -> the record is read from its topic, and never replaced by a tombstone',
    scenario(async (client) => {
      const trace = { key: 'trace', value: 't' }
      const original = { topic: 'orders', partition: 0, key: 'k', value: 'job', headers: [trace] }
      await sendAll(client, [
        { ...original, timestampMs: 1_000 },
        { ...original, timestampMs: 2_000 },
      ])
      const headers = [
        { key: 'vltava-dead-letter-omitted', value: 'not copied' },
        { key: '__dlq.errors.topic', value: 'orders' },
      ]
      // The record at offset 1 has another timestamp than its letter, as in a topic that was created again.
      await sendAll(
        client,
        [0, 0, 1, 9].map((offset) => letter(null, { source: { offset }, headers })),
      )
      await client.deadLetters.replay({ ...BILLING, limit: 1 })
      const [copy] = await recordsOf(client, RETRY)
      expect(valuesOf([copy!])).toEqual(['job'])
      expect(parseReplayedRecord(copy!)).toMatchObject({ ...BILLING, offset: 0 })
      expect(parseReplayedRecord(copy!)).not.toHaveProperty('omitted')

      await client.deadLetters.replay({ ...BILLING, limit: 1, toSource: true })
      const records = await Promise.all([0, 1, 2].map((partition) => recordsOf(client, 'orders', partition)))
      const keys = records.flat().map((record) => record.headers.map(({ key }) => key))
      expect(keys).toEqual([['trace'], ['trace'], ['trace']])

      for (const offset of [1, 9]) {
        await expect(client.deadLetters.replay(BILLING)).rejects.toMatchObject({
          code: 'OFFSET_OUT_OF_RANGE',
          message: expect.stringContaining(
            `(not copied), and partition 0 of "orders" no longer has it at offset ${offset}`,
          ),
        })
        await client.deadLetters.skip({ ...BILLING, limit: 1 })
      }
      expect(await valuesIn(client, RETRY)).toEqual(['job'])
    }),
  )

  it(
    'by default -> verbatim copies in the retry topic; a second run copies only new letters',
    scenario(async (client) => {
      const headers = [{ key: 'trace', value: 't' }]
      await sendAll(client, [letter('a', { key: 'k', headers }), letter(null, { key: 'k' })])
      const { letters } = await client.deadLetters.list(BILLING)
      expect(letters[0]).toMatchObject({
        ...{ topic: DLQ, offset: 0, isPending: true },
        source: { ...BILLING, offset: 7, attempts: 3, error: { name: 'TypeError', message: 'boom' } },
      })
      expect(await client.deadLetters.replay(BILLING)).toMatchObject({
        count: 2,
        destinations: [{ topic: RETRY, count: 2 }],
      })
      const contents = async (topic: string) =>
        (await recordsOf(client, topic)).map(({ key, value, headers: all }) => ({ key, value, all }))
      expect(await contents(RETRY)).toEqual(await contents(DLQ))
      await fill(client, ['c'])
      expect(await client.deadLetters.topics()).toEqual([
        { name: DLQ, pending: 1, total: 3, expired: 0, error: null },
      ])
      expect((await client.deadLetters.replay({ deadLetterTopic: DLQ })).count).toBe(1)
      expect((await client.deadLetters.replay(BILLING)).count).toBe(0)
      expect(await valuesIn(client, RETRY)).toEqual(['a', '', 'c'])
      const all = await client.deadLetters.list({ ...BILLING, all: true, limit: 2 })
      expect([all.letters.map(({ isPending }) => isPending), all.hasMore]).toEqual([[false, false], true])
      expect(await client.admin.groups.list()).toMatchObject([{ group: `vltava-replay.${DLQ}`, members: 0 }])
    }),
  )

  it(
    'toSource -> by key or to the old partition, with all headers but those of the dead letter',
    scenario(async (client) => {
      const { partition, token } = await client.producer().send({ topic: 'orders', key: 'k', value: 'first' })
      const other = (partition + 1) % 3
      await sendAll(client, [
        letter('keyed', {
          key: 'k',
          source: { partition: other },
          headers: [{ key: 'h', value: '1' }],
          dependsOn: token,
        }),
        letter('keyless', { source: { partition: other } }),
        letter('gone', { source: { partition: 9, group: null } }),
      ])
      expect((await client.deadLetters.replay({ deadLetterTopic: DLQ, toSource: true })).count).toBe(3)
      const keyed = (await recordsOf(client, 'orders', partition)).findLast(({ key }) => key !== null)!
      expect([valuesOf([keyed]), keyed.headers.map(({ key }) => key)]).toEqual([
        ['keyed'],
        ['h', 'vltava-depends-on'],
      ])
      expect(await valuesIn(client, 'orders', other)).toContain('keyless')
      expect(await valuesIn(client, RETRY)).toEqual([])
    }),
  )

  it.each([
    ['no retry topic', 'plain'],
    ['no group', null],
  ])('%s -> stops at the letter and names --to-source, also in a dry run; skip passes it', (_name, group) =>
    scenario(async (client) => {
      await sendAll(client, [letter('a'), letter('b', { source: { group } }), letter('c')])
      for (const dryRun of [true, false]) {
        const error = await errorOf(client.deadLetters.replay({ deadLetterTopic: DLQ, dryRun }))
        expect(error).toMatchObject({ code: 'UNKNOWN_TOPIC_OR_PARTITION', definite: dryRun })
        expect(error!.message).toMatch(
          /offset 1 of partition 0.*--to-source.*--letter 0\/1.* 1 letter to retry/,
        )
        expect(await pendingIn(client)).toEqual(dryRun ? ['a', 'b', 'c'] : ['b', 'c'])
      }
      await client.deadLetters.skip({ deadLetterTopic: DLQ, letter: { partition: 0, offset: 1 } })
      await client.deadLetters.replay({ deadLetterTopic: DLQ })
      expect(await valuesIn(client, RETRY)).toEqual(['a', 'c'])
    })(),
  )

  it(
    'a send fails -> no later letter of its key is sent, and the next run goes on in order',
    scenario(async (client) => {
      const limit = (bytes: number) =>
        client.admin.alterConfigs({ topic: RETRY, set: { 'max.message.bytes': String(bytes) } })
      await limit(2_000)
      await sendAll(client, [
        letter('1', { key: 'k' }),
        letter(noise(5_000), { key: 'k' }),
        letter('3', { key: 'k' }),
      ])
      expect((await errorOf(client.deadLetters.replay(BILLING)))?.code).toMatch(/TOO_LARGE/)
      expect(await valuesIn(client, RETRY)).toEqual(['1'])
      await limit(10_000)
      await client.admin.describeTopic(RETRY)
      await client.deadLetters.replay(BILLING)
      expect((await recordsOf(client, RETRY)).map(({ value }) => value!.length)).toEqual([1, 5_000, 1])
    }),
  )

  it(
    'a letter that fits its source only compressed -> arrives, ahead of the next with its key',
    scenario(async (client) => {
      await client.admin.createTopic({ name: 'small', configs: { 'max.message.bytes': '100000' } })
      const producer = client.producer({ compression: 'lz4' })
      for (const value of ['x'.repeat(3_000_000), 'y'])
        await producer.send(letter(value, { key: 'k', source: { topic: 'small' } }))
      await client.deadLetters.replay({ deadLetterTopic: DLQ, topic: 'small', toSource: true })
      expect((await valuesIn(client, 'small')).map(({ length }) => length)).toEqual([3_000_000, 1])
    }),
  )

  it(
    'a letter of nearly 8 MiB between small ones -> listed and replayed',
    scenario(async (client) => {
      for (const topic of [DLQ, RETRY])
        await client.admin.alterConfigs({ topic, set: { 'max.message.bytes': String(8 << 20) } })
      const sizes = [1, (8 << 20) - 1_000, 2]
      await sendAll(
        client,
        sizes.map((size) => letter(new Uint8Array(size), { key: 'k' })),
      )
      await client.deadLetters.replay(BILLING)
      const { letters } = await client.deadLetters.list({ deadLetterTopic: RETRY })
      expect(letters.map(({ value }) => value!.length)).toEqual(sizes)
    }),
  )

  it(
    'the retention of offsets passes -> the progress stays, until the topic is deleted',
    scenario(async (client, sim) => {
      await fill(client, ['a'])
      await client.deadLetters.replay(BILLING)
      await client.admin.groups.reset({ group: 'idle', topics: [DLQ], to: 'end' })
      const groupsLater = async () => {
        await new Promise<void>((resolve) => sim.clock.setTimer(65_000, resolve))
        return (await client.admin.groups.list()).map(({ group }) => group)
      }
      expect([await groupsLater(), await pendingIn(client)]).toEqual([[topicProgressGroup(DLQ)], []])
      await client.admin.deleteTopic(DLQ)
      expect(await groupsLater()).toEqual([])
    }),
  )

  it(
    'every copy fails again -> the run ends at the end offset of its start',
    scenario(async (client) => {
      await fill(client, numbered(510), 'k')
      const failing = client.consumer({ group: 'billing', topics: [RETRY], from: 'beginning' })
      const running = failing.run(() => Promise.reject(new Error('again')), {
        retry: { attempts: 1, deadLetterTopic: DLQ },
      })
      await failing.ready()
      expect((await client.deadLetters.replay(BILLING)).count).toBe(510)
      await failing.close()
      await running
      expect((await client.deadLetters.describe(BILLING)).pending).toBeGreaterThan(0)
    }),
  )

  it(
    'two at once -> the second is refused, and each letter is copied once',
    scenario(async (client, sim) => {
      await fill(client, numbered(50), 'k')
      const errors = await Promise.all(
        [client, sim.client()].map((one) => errorOf(one.deadLetters.replay(BILLING))),
      )
      expect(errors.filter(Boolean)).toMatchObject([
        { code: 'UNRELEASED_INSTANCE_ID', message: expect.stringContaining('Another replay') },
      ])
      expect(await valuesIn(client, RETRY)).toEqual(numbered(50))
    }),
  )

  it.each([
    ['an abort', 'ABORTED'],
    ['a closed client', 'CLOSED|TRANSACTION_OUTCOME_UNKNOWN'],
  ])('%s -> the call ends, and the next one resumes at once', (_name, code) =>
    scenario(async (client, sim) => {
      await fill(client, numbered(1_600), 'k')
      const [first, stop] = [sim.client(), new AbortController()]
      const ended = errorOf(first.deadLetters.replay({ ...BILLING, signal: stop.signal }))
      for await (const { offset } of client.consumer({ topic: RETRY, from: 'beginning' }))
        if (offset === 10) break
      if (code === 'ABORTED') stop.abort()
      else await first.close()
      expect(await ended).toMatchObject({
        code: expect.stringMatching(`^(${code})$`),
        definite: false,
        message: expect.stringContaining('Until then: Replayed'),
      })
      expect((await client.deadLetters.replay(BILLING)).count).toBeGreaterThan(0)
      const copies = await valuesIn(client, RETRY)
      expect(copies).toEqual(numbered(1_600))
    })(),
  )

  it(
    'deleted letters and foreign records -> reported by describe, the result and the log, and passed',
    scenario(async (_client, sim) => {
      const warnings: string[] = []
      const client = sim.client({ log: logOfWarnings((event) => warnings.push(event)) })
      await sendAll(client, [
        ...numbered(4).map((value) => letter(value)),
        { topic: DLQ, value: 'odd' },
        letter('z'),
      ])
      await client.deadLetters.replay({ ...BILLING, limit: 1 })
      await client.admin.deleteRecords({ topic: DLQ, partition: 0, before: 3 })
      expect(await client.deadLetters.describe(BILLING)).toEqual({
        name: DLQ,
        pending: 3,
        total: 3,
        expired: 2,
      })
      const { letters } = await client.deadLetters.list(BILLING)
      expect(letters.map(({ source }) => source?.group ?? null)).toEqual(['billing', null, 'billing'])
      expect(await client.deadLetters.replay(BILLING)).toMatchObject({
        ...{ count: 2, expired: 2, unrecognized: 1 },
        unrecognizedAt: [{ partition: 0, offset: 4 }],
      })
      expect(await client.deadLetters.describe(BILLING)).toMatchObject({ pending: 0, expired: 0 })
      expect(warnings).toEqual(['dead-letters-expired', 'dead-letters-not-replayed'])
    }),
  )

  it(
    'letters are deleted during a listing -> it continues after them',
    scenario(async (client) => {
      await fill(client, numbered(700))
      const offsets: number[] = []
      for await (const { offset } of client.deadLetters.stream(BILLING))
        if (offsets.push(offset) === 1)
          await client.admin.deleteRecords({ topic: DLQ, partition: 0, before: 698 })
      expect(offsets.slice(499)).toEqual([499, 698, 699])
    }),
  )

  it(
    'letters out of order -> done, and left out of a full replay; one that is named again is refused, unless with again',
    scenario(async (client) => {
      const { deadLetters } = client
      await fill(client, ['a', 'b', 'c', 'd', 'e'])
      await deadLetters.replay({ ...at(2), dryRun: true })
      for (const again of [false, true])
        expect(await deadLetters.replay({ ...at(1), again })).toMatchObject({ count: 1, staysPending: false })
      await deadLetters.skip(at(3))
      const expectRefused = async (offset: number): Promise<void> => {
        for (const dryRun of [false, true])
          for (const method of ['replay', 'skip'] as const)
            expect(await errorOf(deadLetters[method]({ ...at(offset), dryRun }))).toMatchObject({
              code: 'DUPLICATE_RESOURCE',
              definite: true,
            })
      }
      for (const marked of [1, 3]) await expectRefused(marked)
      expect((await errorOf(deadLetters.replay({ ...BILLING, again: true })))?.code).toBe('INVALID_ARGUMENT')
      expect((await errorOf(deadLetters.replay(at(5))))?.code).toBe('OFFSET_OUT_OF_RANGE')
      expect((await errorOf(deadLetters.replay(at(0, 1))))?.code).toBe('UNKNOWN_TOPIC_OR_PARTITION')
      expect(await pendingIn(client)).toEqual(['a', 'c', 'e'])
      await deadLetters.replay({ ...BILLING, limit: 1 })
      await deadLetters.replay(BILLING)
      await expectRefused(0)
      await deadLetters.replay({ ...at(0), again: true })
      expect(await valuesIn(client, RETRY)).toEqual(['b', 'b', 'a', 'c', 'e', 'a'])
    }),
  )

  it(
    'all letters one by one, the newest first -> the progress group has no lag',
    scenario(async (client) => {
      await fill(client, ['a', 'b', 'c'])
      for (const offset of [2, 1, 0]) await client.deadLetters.replay(at(offset))
      expect((await client.admin.groups.describe(topicProgressGroup(DLQ))).lag).toBe(0)
    }),
  )

  it(
    'a letter on a later page, and a restart -> counted neither as pending nor as expired',
    scenario(async (client, sim) => {
      await fill(client, numbered(700))
      await client.deadLetters.replay(at(600))
      sim.cluster.kill(1)
      sim.cluster.restart(1)
      expect(await client.deadLetters.describe(BILLING)).toMatchObject({ pending: 699, total: 700 })
      await client.admin.deleteRecords({ topic: DLQ, partition: 0, before: 650 })
      expect(await client.deadLetters.describe(BILLING)).toMatchObject({ pending: 50, expired: 649 })
      expect(await client.deadLetters.replay(BILLING)).toMatchObject({ count: 50, expired: 649 })
    }),
  )

  it(
    'a recreated topic -> the marks of the old one hide no letter',
    scenario(async (client) => {
      await fill(client, ['a', 'b'])
      await client.deadLetters.replay(at(1))
      await client.admin.deleteTopic(DLQ)
      await client.admin.createTopic({ name: DLQ })
      await fill(client, ['c', 'd'])
      expect(await pendingIn(client)).toEqual(['c', 'd'])
    }),
  )

  it.each([1, 2, 3])(
    'seed %i: a shared topic, with filters, limits and dry runs in any order -> each letter once',
    (seed) =>
      scenario(
        async (client, sim) => {
          const groups = ['billing', 'mail']
          const pending = new Set<string>()
          for (let round = 0; round < 12; round++) {
            const added = numbered(sim.random.below(8)).map((i): ProducerRecord => {
              const group = groups[sim.random.below(2)]!
              pending.add(`${group} ${round}.${i}`)
              return letter(`${group} ${round}.${i}`, {
                deadLetterTopic: SHARED,
                key: `k${sim.random.below(5)}`,
                source: { group },
              })
            })
            await sendAll(client, added)
            const group = round === 11 ? undefined : groups[sim.random.below(3)]
            const limit = round === 11 ? null : [null, 1, 3][sim.random.below(3)]!
            const options = { deadLetterTopic: SHARED, group, limit }
            const selected = valuesOf((await client.deadLetters.list({ ...options, limit: 1_000 })).letters)
            const expected = selected.slice(0, limit ?? undefined)
            for (const dryRun of [true, false])
              expect(await client.deadLetters.replay({ ...options, dryRun })).toMatchObject({
                count: expected.length,
                hasMore: expected.length < selected.length,
              })
            for (const value of expected) expect(pending.delete(value)).toBe(true)
            expect((await pendingIn(client, SHARED)).toSorted()).toEqual([...pending].toSorted())
            expect((await client.deadLetters.topics()).find(({ name }) => name === SHARED)).toMatchObject({
              pending: pending.size,
            })
          }
          const all = valuesOf(
            (await client.deadLetters.list({ deadLetterTopic: SHARED, all: true })).letters,
          )
          for (const group of groups)
            expect((await valuesIn(client, `retry.orders.${group}`)).toSorted()).toEqual(
              all.filter((value) => value.startsWith(group)).toSorted(),
            )
        },
        { seed },
      )(),
  )

  it(
    'bad options -> a quick error that names them',
    scenario(async ({ deadLetters }) => {
      for (const [options, message] of [
        [{ topic: 'orders' }, 'give "deadLetterTopic"'],
        [{ ...BILLING, limit: 0 }, '"limit"'],
        [{ ...BILLING, letter: { partition: 0, offset: -1 } }, '"letter"'],
        [{ topic: 'orders', group: 'nobody' }, 'dlq.orders.nobody'],
        [{ ...BILLING, signal: AbortSignal.abort() }, 'no effect'],
      ] as const)
        expect((await errorOf(deadLetters.replay(options)))?.message).toContain(message)
    }),
  )

  it('the longest topic names -> valid and different progress groups', () => {
    const groups = ['a', 'b'].map((last) => topicProgressGroup('x'.repeat(248) + last))
    expect([new Set(groups).size, groups[0]!.length]).toEqual([2, 239])
  })
})
