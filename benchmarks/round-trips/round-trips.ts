// What distance costs. With a round trip far above the machine's own latency, a time divided by it counts the steps of a protocol.

import type { Link } from '../link.js'
import { installPackages } from '../peers/downloads.js'
import { chosen, type Flags, type Pace, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { Missing, type Processes, versionOf } from '../peers/processes.js'
import { startKafka } from '../peers/servers/kafka.js'
import { startNats } from '../peers/servers/nats.js'
import { SHARE_GROUP_CONFIG } from '../queues/beside-kafka.js'
import { withinGrace } from '../queues/stage.js'
import { rowsReport, saveScenario } from '../report/publish.js'
import { comparedRows, type Row } from '../report/rows.js'
import { type Contender, takeTurns } from '../turns.js'
import { type Distance, type Driver, newLinks, type Operation, type Session } from './driver.js'
import { kafkaDrivers } from './kafka.js'
import { backlog, type Call, type Load, lone, steady } from './loads.js'
import { natsDriver } from './nats.js'
import { vltavaDriver } from './vltava.js'

interface Scenario {
  readonly title: string
  readonly operation: Operation
  readonly load: Load
  readonly distance: Distance
  readonly roundTripMs: number
}

const USUAL = { load: steady, distance: 'brokers', roundTripMs: 100 } as const
const GROUP = { ...USUAL, operation: 'group', title: "from a send to a group's handler" } as const
const QUEUE = { ...USUAL, operation: 'queue', title: "from a send to a queue's handler" } as const
const SCENARIOS = {
  send: { ...USUAL, operation: 'send', title: 'a send' },
  append: { ...USUAL, operation: 'append', title: 'a conditional append' },
  group: GROUP,
  queue: QUEUE,
  transaction: { ...USUAL, operation: 'transaction', load: lone, title: 'a transaction with one record' },
  'ordered-key': { ...USUAL, operation: 'ordered-key', load: backlog, title: 'each job of one ordered key' },
  'queue-300': { ...QUEUE, roundTripMs: 300, title: `${QUEUE.title}, at 300 ms` },
  'client-group': { ...GROUP, distance: 'clients' },
  'client-queue': { ...QUEUE, distance: 'clients' },
  'first-send': {
    ...USUAL,
    operation: 'first-send',
    load: lone,
    distance: 'clients',
    title: 'the first send of a new client',
  },
} as const satisfies Readonly<Record<string, Scenario>>

const DISTANCE_TITLES = { brokers: 'between brokers', clients: 'to the client' } as const
const WITH_HANDLER: readonly Operation[] = ['group', 'queue', 'ordered-key']
const KAFKA_CONFIG = [...SHARE_GROUP_CONFIG, 'transaction.state.log.num.partitions=16']
const SMALL_ROUND_TRIP_MS = 10
/** So many keys reach every partition. */
const WARM_UP_CALLS_IN_FLIGHT = 30
/** For each second of `--seconds`. */
const WARM_UP_MS = 300

interface Stage {
  readonly pace: Pace
  /** Those of the peers. */
  readonly links: Readonly<Record<Distance, Link>>
  readonly versions: Set<string>
  readonly group: () => Processes
  readonly print: (line: string) => void
}

export function benchmarkRoundTrips(
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const pace = paceOf(flags)
  const scenarios = chosen('--scenarios', flags.scenarios, SCENARIOS)
  const systems = chosen('--with', flags.with ?? (pace.small ? 'vltava' : undefined), {
    vltava: null,
    kafka: null,
    nats: null,
  })
  return withProcessGroups(async (group) => {
    const stage: Stage = { pace, links: newLinks(group()), versions: new Set(), group, print }
    const drivers: Driver[] = [vltavaDriver(group)]
    for (const system of systems.filter((name) => name !== 'vltava')) {
      try {
        drivers.push(...(await startPeer(stage, system)))
      } catch (error) {
        if (!(error instanceof Missing)) throw error
        print(`round-trips: ${system} is skipped: ${error.message}`)
      }
    }
    const rows: Row[] = []
    for (const name of scenarios) {
      const measured = await measure(stage, name, drivers)
      rows.push(...measured)
      if (pace.write) saveScenario('round-trips', name, measured, stage.versions)
    }
    print(rowsReport(rows, stage.versions))
    return { rows }
  })
}

async function startPeer(
  { pace, links, versions, group }: Stage,
  system: 'kafka' | 'nats',
): Promise<readonly Driver[]> {
  const options = { processes: group(), fsync: false, mayDownload: !pace.small, links }
  if (system === 'nats') {
    // Older servers cannot move a leader to a given server.
    await versionOf('nats-server', '2.11')
    await installPackages(options.mayDownload)
  }
  const { ports, version } = await (system === 'nats'
    ? startNats(options)
    : startKafka(options, KAFKA_CONFIG))
  versions.add(version!)
  return system === 'nats' ? [natsDriver(ports)] : kafkaDrivers(ports, group())
}

async function measure(
  stage: Stage,
  name: keyof typeof SCENARIOS,
  drivers: readonly Driver[],
): Promise<readonly Row[]> {
  const scenario: Scenario = SCENARIOS[name]
  let topics = 0
  const contenders = drivers
    .filter(({ lacks }) => !lacks.includes(scenario.operation))
    .map(
      (driver): Contender => ({
        title: driver.title,
        warmTurns: 0,
        async turn(turnMs) {
          const counting = countRoundTrips(stage, scenario, driver, `${name}-${topics++}`)
          await withinGrace(`${driver.title} finishes a turn of ${name}`, counting, 5 * turnMs)
          return { figure: await counting }
        },
      }),
    )
  const [own, ...peers] = await takeTurns(stage, { scenario: name, unit: '' }, contenders)
  return comparedRows(`${DISTANCE_TITLES[scenario.distance]}: ${scenario.title}`, own!, peers)
}

/** The peers' links have no delay while the topic is created and the code warms up. */
async function countRoundTrips(
  { pace, links }: Stage,
  scenario: Scenario,
  driver: Driver,
  topic: string,
): Promise<number> {
  const { load, distance } = scenario
  const roundTripMs = pace.small ? SMALL_ROUND_TRIP_MS : scenario.roundTripMs
  const size = pace.turnMs / 1_000
  const { call, close } = await open(driver, { ...scenario, roundTripMs }, topic)
  const warm = (): Promise<unknown> =>
    Promise.all(Array.from({ length: load === steady ? WARM_UP_CALLS_IN_FLIGHT : 1 }, call))
  try {
    // The first calls also wait until the consumer has joined.
    await warm()
    for (const endMs = performance.now() + size * WARM_UP_MS; !pace.small && performance.now() < endMs; )
      await warm()
    links[distance].roundTripMs = roundTripMs
    return (await load(call, roundTripMs, size)) / roundTripMs
  } finally {
    links[distance].roundTripMs = 0
    await close()
  }
}

/** A call ends when the handler has its record. Without a handler, it ends with the acknowledgement. */
async function open(
  driver: Driver,
  { operation, distance, roundTripMs }: Scenario,
  name: string,
): Promise<{ readonly call: Call; readonly close: Session['close'] }> {
  const onHandled: (() => void)[] = []
  const writes: Promise<unknown>[] = []
  const session = await driver.open({
    operation,
    distance,
    roundTripMs,
    name,
    onHandled: (id) => onHandled[id]?.(),
  })
  return {
    call: () =>
      new Promise<void>((resolve, reject) => {
        const id = onHandled.push(resolve) - 1
        const write = session.write(id)
        writes.push(write)
        write.then(() => WITH_HANDLER.includes(operation) || resolve(), reject)
      }),
    close: () => Promise.all(writes).then(() => session.close()),
  }
}
