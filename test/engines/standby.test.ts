// Kafka's clients as judges of a standby. Each `send` writes its value to every partition.
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startProgram } from './support/java.ts'
import { range, read, write } from './support/records.ts'
import { STANDBY, startRegions } from './support/regions.ts'
import { Testbed } from './support/testbed.ts'

const PARTITIONS = range(0, 3)
const CUSTOMERS = ['Anna', 'Boris', 'Clara', 'David', 'Eva', 'Filip']

/** A line begins with the partition, the offset and the value. */
const inPartition = (lines: readonly string[], partition: number): string[] =>
  lines.filter((line) => line.startsWith(`${partition} `))

function expectEverywhere(lines: readonly string[], values: readonly string[]): void {
  for (const partition of PARTITIONS)
    expect(inPartition(lines, partition).map((line) => line.split(' ')[2])).toEqual(values)
}

const hasEverywhere = (lines: readonly string[], value: string): boolean =>
  PARTITIONS.every((partition) => inPartition(lines, partition).some((line) => line.split(' ')[2] === value))

async function startJavaClients(bed: Testbed, kafkaBootstrap: string) {
  const port = await bed.port()
  await startProgram(bed, 'kafka', 'remote-control', [kafkaBootstrap, String(port)])
  const attempt = async (body: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${port}/`, { method: 'POST', body })).text()
  await bed.until('Java listens', () => attempt('ping java'))
  return {
    attempt,
    async run(...commands: string[]): Promise<void> {
      for (const command of commands) expect(await attempt(command), command).toBe('')
    },
    /** Returns all records up to this value. */
    async pollUntil(consumer: string, value: string): Promise<string[]> {
      const lines: string[] = []
      await bed.until(`${consumer} has read "${value}"`, async () => {
        lines.push(...(await attempt(`poll ${consumer}`)).split('\n').filter((line) => line !== ''))
        return hasEverywhere(lines, value) || lines.some((line) => line.startsWith('error'))
      })
      expect(lines.filter((line) => line.startsWith('error'))).toEqual([])
      return lines
    },
  }
}

it('Java and kcat with client.rack -> they read from the standby, and from the leaders while it is down', async () => {
  const bed = new Testbed()
  const { client, kafkaBootstrap, untilPoint, start, kill, standbyMetrics } = await startRegions(bed)
  const java = await startJavaClients(bed, kafkaBootstrap)
  // Each client has its own topic, so that the standby's counters tell them apart.
  const topics = ['for-java', 'for-kcat']
  for (const name of topics) await client.admin.createTopic({ name, partitions: PARTITIONS.length })
  const send = (value: string) => java.run(...topics.map((topic) => `send writer ${topic} ${value}`))
  await java.run('producer writer')
  await send('old')
  await untilPoint()

  await java.run('consumer far client.rack=far', 'assign far for-java')
  const kcatOptions = ['-C', '-u', '-t', 'for-kcat', '-f', '%p %o %s\n', '-X', 'client.rack=far', '-E']
  const kcat = bed.start('kcat', ['kcat', '-b', kafkaBootstrap, ...kcatOptions])
  const javaLines: string[] = []
  const untilRead = async (value: string): Promise<void> => {
    javaLines.push(...(await java.pollUntil('far', value)))
    await bed.until(`kcat has read "${value}"`, () => hasEverywhere(kcat.log().split('\n'), value))
  }
  await untilRead('old')
  await send('new')
  await untilRead('new')
  const metrics = await standbyMetrics()
  for (const topic of topics)
    expect(metrics).toMatch(new RegExp(`metrics_bytesout_total\\{.*topic="${topic}".*\\} [1-9]`))

  await kill(STANDBY)
  await send('last')
  javaLines.push(...(await java.pollUntil('far', 'last')))
  // Before 2.1, librdkafka waits up to five minutes for a read replica that is down.
  if ((await bed.run('kcat-version', ['kcat', '-V'])).includes('librdkafka 2.0.')) await start(STANDBY)
  await bed.until('kcat has read "last"', () => hasEverywhere(kcat.log().split('\n'), 'last'))
  for (const lines of [javaLines, kcat.log().split('\n')]) expectEverywhere(lines, ['old', 'new', 'last'])
})

it('SBY-11: Java, across a recovery -> the same records up to the point, and running clients skip and tear nothing', async () => {
  const bed = new Testbed()
  const { client, kafkaBootstrap, freezePoint, failOver } = await startRegions(bed)
  await client.admin.createTopic({ name: 'orders', partitions: PARTITIONS.length })
  const java = await startJavaClients(bed, kafkaBootstrap)
  const transactional = (name: string) => [
    `producer ${name} transactional.id=${name} transaction.timeout.ms=900000`,
    `init ${name}`,
  ]
  const transaction = (name: string, value: string, end = 'commit') => [
    `begin ${name}`,
    `send ${name} orders ${value}`,
    `${end} ${name}`,
  ]
  const readers = {
    classic: 'group.id=classic',
    modern: 'group.id=modern group.protocol=consumer',
    assigned: '',
    far: 'client.rack=far',
  }
  await java.run(
    'producer plain',
    ...['idle', 'late', 'open'].flatMap(transactional),
    'send plain orders plain',
  )
  await java.run(...transaction('idle', 'committed'), ...transaction('idle', 'aborted', 'abort'))
  await java.run('begin late', 'send late orders committed-late', ...transaction('idle', 'behind-open'))
  for (const [name, settings] of Object.entries(readers))
    await java.run(
      `consumer ${name} ${settings}`,
      `${settings.includes('group') ? 'subscribe' : 'assign'} ${name} orders`,
    )
  for (const name of ['classic', 'modern']) await java.pollUntil(name, 'committed')
  await java.run('commit-offsets classic', 'commit-offsets modern')

  await freezePoint()
  await java.run('commit late', ...transaction('idle', 'lost'), 'send plain orders lost-too')
  await java.run('begin open', 'send open orders half')
  const before = await java.pollUntil('assigned', 'lost-too')
  expectEverywhere(before, ['plain', 'committed', 'committed-late', 'behind-open', 'lost', 'lost-too'])
  for (const name of ['classic', 'modern', 'far']) await java.pollUntil(name, 'lost-too')
  await java.run('commit-offsets classic', 'commit-offsets modern')

  await failOver()

  // They reach beyond the consumers' old positions before the next poll.
  const fresh = range(0, 8).map((i) => `fresh-${i}`)
  await java.run(...fresh.map((value) => `send plain orders ${value}`))
  await java.run('begin idle')
  for (const command of ['commit open', 'send idle orders refused'])
    expect(await java.attempt(command)).toContain('InvalidPidMappingException')
  for (const name of ['open', 'idle'])
    await java.run(...transactional(name), ...transaction(name, `new-${name}`))
  const written = [...fresh, 'new-open', 'new-idle']

  await java.run('consumer after', 'assign after orders')
  const after = await java.pollUntil('after', 'new-idle')
  expectEverywhere(after, ['plain', 'committed', 'behind-open', ...written])
  for (const partition of PARTITIONS) {
    const kept = inPartition(before, partition).filter((line) => !/lost|late/.test(line))
    expect(inPartition(after, partition).slice(0, kept.length)).toEqual(kept)
  }
  for (const [name, settings] of Object.entries(readers)) {
    const lines = await java.pollUntil(name, 'new-idle')
    // A group goes back to the offsets that it had committed at the point.
    expectEverywhere(lines, settings.includes('group') ? ['behind-open', ...written] : written)
  }
})

it('Kafka Streams, exactly once, across a recovery -> each surviving order counts once', async () => {
  const bed = new Testbed()
  const { client, kafkaBootstrap, freezePoint, failOver } = await startRegions(bed)
  const { admin } = client
  for (const name of ['orders', 'counts']) await admin.createTopic({ name, partitions: PARTITIONS.length })
  let ordersEach = 0
  const placeOrders = () => {
    ordersEach++
    return write(
      client,
      'orders',
      CUSTOMERS.map((value) => ({ key: `${value}-${ordersEach}`, value })),
    )
  }
  const untilCounted = async (): Promise<void> => {
    const { length } = await read(client, 'orders')
    await bed.until(
      `${length} orders are counted`,
      async () => (await read(client, 'counts')).length >= length,
    )
  }
  await placeOrders()
  await startProgram(bed, 'kafka', 'running-counts', [kafkaBootstrap, join(bed.directory, 'state')])
  await untilCounted()

  // Orders keep arriving, so that the point has transactions in progress and records in the repartition topic.
  const state = { isFrozen: false }
  const load = async (): Promise<void> => {
    while (!state.isFrozen) await placeOrders()
  }
  const freeze = () =>
    freezePoint().finally(() => {
      state.isFrozen = true
    })
  await Promise.all([load(), freeze()])
  const repartition = (await admin.listTopics()).find(({ name }) => name.endsWith('-repartition'))!.name
  const frozen = await admin.listOffsets({ topic: repartition })
  await bed.until('Streams has purged records beyond the point', async () => {
    await placeOrders()
    const offsets = [...(await admin.listOffsets({ topic: repartition }))]
    return offsets.some(
      ([partition, { logStartOffset }]) => logStartOffset > frozen.get(partition)!.logEndOffset,
    )
  })

  await failOver()
  expect((await read(client, 'orders')).length).toBeLessThan(ordersEach * CUSTOMERS.length)
  await placeOrders()
  await untilCounted()
  await bed.until(
    'all input is processed',
    async () => (await admin.groups.describe('running-counts')).lag === 0,
  )
  const [orders, counts] = [await read(client, 'orders'), await read(client, 'counts')]
  for (const customer of CUSTOMERS)
    expect(counts.filter(({ key }) => key === customer).map(({ value }) => Number(value))).toEqual(
      range(1, orders.filter(({ value }) => value === customer).length + 1),
    )
})
