// The console in Chromium: its first view, a busy tail, a large cluster, and the cost of an open page to the broker.
import { setTimeout as delay } from 'node:timers/promises'
import { formatCount } from '../../dist/base/display.js'
import type { Client } from '../../dist/client/node.js'
import type { Benchmark } from '../benchmark.js'
import { median } from '../cluster.js'
import { corePercent } from '../cpu-time.js'
import { againstGoal, TOPIC, withStage } from '../groups/common.js'
import { findChromium, launchChromium, NO_CHROMIUM } from './chromium.js'
import { Tab } from './tab.js'

/** An idle broker works in bursts. Over 30 s they move its share of a core by 3 %, which is more than the goal. */
const FULL = { rounds: 5, tailMs: 60_000, idleMs: 60_000, topics: 1_000 }
const SMALL = { rounds: 1, tailMs: 100, idleMs: 20, topics: 2 }
const PARTITIONS = 10
/** The partitions of the tail and of the groups' internal topic. They count towards the 10,000 that a broker may host. */
const OTHER_PARTITIONS = PARTITIONS + 16
const RECORDS_PER_SECOND = 5_000

/** Each view with an element that it has once its data has come. */
const VIEWS = {
  overview: ['/', 'table[aria-label=Brokers] td'],
  topics: ['/topics', 'table[aria-label=Topics] td'],
  groups: ['/groups', 'table[aria-label=Groups] td'],
  group: ['/groups/group-0', 'table[aria-label=Partitions] td'],
  tail: [`/topics/${TOPIC}/records?live=1`, '.record-progress .badge'],
} as const

interface Run {
  readonly size: typeof FULL
  readonly client: Client
  readonly brokerPid: number
  readonly print: (line: string) => void
}

type Figures = Record<string, number>

export const benchmarkConsole: Benchmark = async ({ small, print }) => {
  if (findChromium() === null) {
    print(`console: skipped. ${NO_CHROMIUM}`)
    return { skipped: true }
  }
  const browser = await launchChromium()
  try {
    return await withStage({ brokers: 1, partitions: PARTITIONS }, async ({ cluster, client }) => {
      const { port, process: broker } = cluster.node(1)
      const run = { size: small ? SMALL : FULL, client, brokerPid: broker!.pid, print }
      print(`console: one broker and Chromium ${browser.version()} on loopback`)
      const loadsMs: number[] = []
      let tab: Tab | undefined
      do {
        await tab?.page.close()
        tab = await Tab.open(browser, port)
      } while (loadsMs.push(await tab.show(...VIEWS.overview)) < run.size.rounds)
      const firstViewMs = median(loadsMs)
      print(`  first view, empty cache: ${againstGoal(firstViewMs, 'ms', { atMost: 1_000 })}`)
      return { firstViewMs, ...(await measureTail(tab, run)), ...(await measureLarge(tab, run)) }
    })
  } finally {
    await browser.close()
  }
}

/** @returns the number of records. */
async function produceFor(client: Client, durationMs: number): Promise<number> {
  const producer = client.producer()
  const startMs = performance.now()
  let sent = 0
  for (let passedMs = 0; passedMs < durationMs; ) {
    await delay(20)
    passedMs = performance.now() - startMs
    const sends: Promise<unknown>[] = []
    for (; sent < (passedMs * RECORDS_PER_SECOND) / 1_000; sent++)
      sends.push(
        producer.send({
          topic: TOPIC,
          key: `order-${sent}`,
          value: JSON.stringify({ id: sent, note: 'x'.repeat(180) }),
        }),
      )
    await Promise.all(sends)
  }
  await producer.close()
  return sent
}

async function measureTail(tab: Tab, { size, client, brokerPid, print }: Run): Promise<Figures> {
  const busyPercent = (): Promise<number> => corePercent(brokerPid, size.tailMs / 1.5)
  await tab.show(...VIEWS.tail)
  const warming = await produceFor(client, size.tailMs / 4)
  const beforeKb = Math.round((await tab.memoryBytes(size.rounds)) / 1_000)
  const [sent, pauseMs, percent] = await Promise.all([
    produceFor(client, size.tailMs),
    tab.longestPauseMs(size.tailMs),
    busyPercent(),
  ])
  const afterKb = Math.round((await tab.memoryBytes(size.rounds)) / 1_000)
  await tab.page.getByText(`${formatCount(warming + sent)} new records`).waitFor()
  print(
    `  a tail of ${formatCount(RECORDS_PER_SECOND)} records/s of 200 bytes for ${formatCount(size.tailMs)} ms, all counted`,
  )
  print(`    longest pause ${pauseMs} ms; memory from ${formatCount(beforeKb)} to ${formatCount(afterKb)} kB`)
  // An unknown address shows no view, so the broker has only its producer. This comes second: a cold broker would flatter the tail.
  await tab.show('/nothing', '.empty a')
  const [unseen, alonePercent] = await Promise.all([produceFor(client, size.tailMs), busyPercent()])
  const busyTailPercent = Math.round((percent - alonePercent) * 10) / 10
  print(
    `    it adds ${againstGoal(busyTailPercent, '% of a core', { atMost: 2 })} to the broker's ${alonePercent} %`,
  )
  const startMs = performance.now()
  await tab.show(`/topics/${TOPIC}/records?key=none`, '.empty p a')
  const scanMs = Math.round(performance.now() - startMs)
  print(
    `  a search for a key through ${formatCount(unseen + warming + sent)} records: ${formatCount(scanMs)} ms`,
  )
  return { tailPauseMs: pauseMs, tailBeforeKb: beforeKb, tailAfterKb: afterKb, busyTailPercent, scanMs }
}

/** Each partition has a waiting record, whose age the broker must find. */
async function grow({ client, size }: Run): Promise<void> {
  const producer = client.producer()
  let next = 0
  const work = async (): Promise<void> => {
    for (let n = next++; n < size.topics; n = next++) {
      const topic = `topic-${n}`
      const partitions = n < OTHER_PARTITIONS ? PARTITIONS - 1 : PARTITIONS
      await client.admin.createTopic({ name: topic, partitions, ifNotExists: true })
      await Promise.all(
        Array.from({ length: partitions }, (_, partition) => producer.send({ topic, partition, value: 'v' })),
      )
      await client.admin.groups.reset({ group: `group-${n}`, topics: [topic], to: 'beginning' })
    }
  }
  await Promise.all(Array.from({ length: 8 }, work))
  await producer.close()
}

async function measureLarge(tab: Tab, run: Run): Promise<Figures> {
  const { size, brokerPid, print } = run
  await grow(run)
  const figures: Figures = {}
  const percents = new Map<string, number>()
  print(
    `  ${formatCount(size.topics * PARTITIONS)} partitions in ${formatCount(size.topics)} topics, each with a group that lags`,
  )
  for (const [name, [view, selector]] of Object.entries(VIEWS)) {
    await tab.show(view, selector)
    percents.set(name, await corePercent(brokerPid, size.idleMs))
    if (name !== 'topics' && name !== 'groups') continue
    let slowestMs = 0
    for (let n = 1; n <= size.rounds; n++) slowestMs = Math.max(slowestMs, await tab.searchMs(`-${n}`))
    print(`    slowest search in ${name}: ${againstGoal(slowestMs, 'ms', { atMost: 100 })}`)
    figures[`${name}SearchMs`] = slowestMs
  }
  const loadedKb = Math.ceil((await tab.loadedBytes()) / 1_000)
  await tab.page.close()
  const idlePercent = await corePercent(brokerPid, size.idleMs)
  print(`    the broker without a page: ${idlePercent} % of a core`)
  for (const [name, percent] of percents) {
    const added = Math.round((percent - idlePercent) * 10) / 10
    print(`    ${name} adds ${againstGoal(added, '% of a core', { atMost: 2 })}`)
    figures[`${name}Percent`] = added
  }
  print(`  all views with charts, compressed: ${againstGoal(loadedKb, 'kB', { atMost: 150 })}`)
  return { ...figures, idlePercent, loadedKb }
}
