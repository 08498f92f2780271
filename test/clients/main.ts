// npm run test:clients: Kafka's clients and tools against real brokers.
import { Argument, Command, InvalidArgumentError, Option } from 'commander'
import { CLIENTS } from './clients.ts'
import { compareCodecs } from './codec/compare.ts'
import type { Installed } from './driver.ts'
import { lockedStepsOf } from './locked-scenario.ts'
import { queueStepsOf } from './queue-scenario.ts'
import { type Outcome, publish, type Result, tableOf } from './report.ts'
import { stepsOf } from './scenario.ts'
import { Testbed } from './testbed.ts'
import { tieredStepsOf } from './tiered-scenario.ts'
import { transactionStepsOf } from './transaction-scenario.ts'

/** Each has brokers of its own. */
const SCENARIOS = {
  groups: { brokers: 3, isLocked: false, stepsOf },
  transactions: { brokers: 1, isLocked: false, stepsOf: transactionStepsOf },
  queues: { brokers: 3, isLocked: false, stepsOf: queueStepsOf },
  tiered: { brokers: 1, isLocked: false, stepsOf: tieredStepsOf },
  logins: { brokers: 1, isLocked: true, stepsOf: lockedStepsOf },
} as const
type Scenario = (typeof SCENARIOS)[keyof typeof SCENARIOS]

const between =
  (min: number, max: number) =>
  (text: string): number => {
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`Give a whole number from ${min} to ${max}.`)
  }

const command = new Command('npm run test:clients --')
  .addArgument(new Argument('[clients...]', 'default: all').choices(Object.keys(CLIENTS)))
  .option('--records <count>', 'keyed records of each client', between(500, 1_000_000), 100_000)
  .option('--jobs <count>', 'scenarios at a time, each with up to three brokers', between(1, 8), 3)
  .option('--step-seconds <seconds>', 'the deadline of each step', between(1, 3_600), 300)
  .addOption(new Option('--only <scenario>', 'default: all').choices(Object.keys(SCENARIOS)))
  .option('--verbose', 'print the logs of the clients')
  .option('--publish', 'write the table into docs/reference/tested-kafka-clients.md; needs all clients')
  .parse()
const options = command.opts<{
  records: number
  jobs: number
  stepSeconds: number
  only?: keyof typeof SCENARIOS
  verbose?: true
  publish?: true
}>()
const isPart = command.args.length > 0 || options.only !== undefined
if (options.publish && isPart) command.error('--publish writes the whole table: run all clients and steps.')
const names = Object.keys(CLIENTS).filter((name) => command.args.length === 0 || command.args.includes(name))

async function play(name: string, installed: Installed, scenario: Scenario): Promise<Result['steps']> {
  const client = CLIENTS[name]!
  if (scenario === SCENARIOS.queues && !client.hasShareGroups) return new Map()
  const testbed = await Testbed.create({
    records: options.records,
    stepMs: options.stepSeconds * 1_000,
    verbose: options.verbose === true,
    brokers: scenario.brokers,
    isLocked: scenario.isLocked,
    hasStore: scenario === SCENARIOS.tiered,
  })
  await testbed.startBrokers()
  const works = Object.entries(scenario.stepsOf({ testbed, client, driver: installed.start(testbed) }))
  const steps = new Map<string, Outcome>(works.map(([step]) => [step, 'not run']))
  for (const [step, work] of works) {
    const startMs = performance.now()
    try {
      await testbed.step(work)
      steps.set(step, 'yes')
      console.log(`ok      ${name}: ${step} (${((performance.now() - startMs) / 1_000).toFixed(1)} s)`)
    } catch (error) {
      steps.set(step, 'FAILS')
      console.log(
        [`FAILED  ${name}: ${step}: ${(error as Error).message}`, ...testbed.evidence()].join('\n    '),
      )
      break
    }
  }
  await testbed.end()
  return steps
}

// The stages end their processes at the exit.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1))

// The tools start forty JVMs and take longest, so they go first.
const inTurn = names.toSorted((a, b) => Number(b === 'java-tools') - Number(a === 'java-tools'))
const runs = inTurn.map((name) => ({
  name,
  played: new Map<Scenario, Result['steps']>(),
  installing: CLIENTS[name]!.install().catch((error: Error) => {
    console.log(`skipped ${name}: ${error.message.replaceAll(/\s+/g, ' ')}`)
    return null
  }),
}))
const scenarios = options.only ? [SCENARIOS[options.only]] : Object.values(SCENARIOS)
// A job takes one scenario, so that the slowest client does not run alone at the end.
const waiting = runs.flatMap((run) => scenarios.map((scenario) => ({ ...run, scenario })))
await Promise.all(
  Array.from({ length: options.jobs }, async () => {
    for (let next = waiting.shift(); next !== undefined; next = waiting.shift()) {
      const installed = await next.installing
      if (installed !== null) next.played.set(next.scenario, await play(next.name, installed, next.scenario))
    }
  }),
)

// It blocks the event loop, so it runs after the clients.
const codecsAgree = isPart || (await compareCodecs())

const byName = new Map<string, Result>()
for (const { name, installing, played } of runs) {
  const installed = await installing
  if (installed === null) continue
  const steps = new Map(scenarios.flatMap((scenario) => [...played.get(scenario)!]))
  byName.set(name, { client: CLIENTS[name]!, version: installed.version, steps })
}
const results = names.flatMap((name) => byName.get(name) ?? [])
const failed = results.filter(({ steps }) => [...steps.values()].includes('FAILS')).length
const skipped = names.length - results.length
console.log(
  `\n${tableOf(results)}\n\nclients: ${results.length - failed} work, ${failed} fail, ${skipped} skipped`,
)
if (options.publish && skipped > 0) command.error('The table was not written, because a client was skipped.')
if (options.publish) publish(results, options.records)
const lacksNamedClient = command.args.length > 0 && skipped > 0
process.exitCode = failed > 0 || lacksNamedClient || !codecsAgree ? 1 : 0
