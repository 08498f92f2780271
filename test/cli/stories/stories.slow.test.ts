import { existsSync, rmSync } from 'node:fs'
import { describe, it } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { DEMO_SCENARIOS, findScenarioByName } from '../../../src/cli/stories/catalog.ts'
import { formatKeyRanges } from '../../../src/cli/stories/labels.ts'
import { runDemoScenario } from '../../../src/cli/stories/play-story.ts'
import type { DemoScenario, DemoScenarioCluster } from '../../../src/cli/stories/stage.ts'
import type { ConsumerOptions } from '../../../src/client/consumer/consumer-options.ts'
import { capture } from '../capture.ts'

const demo = (...args: string[]): ReturnType<typeof capture> =>
  capture((terminal) => runCommand(['demo', ...args], terminal))

/** Every wait includes the acknowledgements, so the next failure cannot overtake them. */
function acknowledgeEarly(stage: DemoScenarioCluster): void {
  const producer = stage.client.producer({ acks: 1 })
  const realWaitUntil = stage.waitUntil.bind(stage)
  stage.client.producer = () => producer
  stage.waitUntil = (condition, isMet) => realWaitUntil(condition, isMet).then(() => producer.flush())
}

/** No link stalls, so that the story still ends. */
function waitForAll({ client, cluster }: DemoScenarioCluster): void {
  const producer = client.producer.bind(client)
  client.producer = () => producer({ acks: 'all' })
  cluster.partition = () => {}
}

function loseDisks({ cluster }: DemoScenarioCluster): void {
  const restart = cluster.restart.bind(cluster)
  cluster.restart = (id) => {
    rmSync(`${cluster.directory}/node-${id}`, { recursive: true })
    return restart(id)
  }
}

function electOnAlarm(stage: DemoScenarioCluster): void {
  const realWaitUntil = stage.waitUntil.bind(stage)
  stage.waitUntil = async (condition, isMet) => {
    await realWaitUntil(condition, isMet)
    if (condition.includes('misses its leader'))
      await stage.client.admin.electLeaders({ topic: 'orders', election: { kind: 'replica', replica: 2 } })
  }
}

function sendTwice({ client }: DemoScenarioCluster): void {
  const producer = client.producer()
  const send = producer.send.bind(producer)
  producer.send = (record) => send(record).then(() => send(record))
  client.producer = () => producer
}

function ignoreTokens({ client }: DemoScenarioCluster): void {
  const [read, session, consumer] = [
    client.read.bind(client),
    client.session.bind(client),
    client.consumer.bind(client),
  ]
  client.read = (options) => read({ ...options, after: null })
  client.session = () => session()
  client.consumer = ((options: ConsumerOptions) => consumer({ ...options, causal: false })) as typeof consumer
}

function ignorePoint(stage: DemoScenarioCluster): void {
  const recover = stage.recover.bind(stage)
  stage.recover = (id, options) => recover(id, { ...options, latest: options.apply })
}

/** For each story a defect of the system, and the claim that it must break. */
const DEFECTS: Readonly<Record<string, readonly [(stage: DemoScenarioCluster) => void, string]>> = {
  'follower-returns': [loseDisks, 'It fetched records 51 to 70'],
  'lost-writes': [acknowledgeEarly, 'acks=all'],
  'false-alarm': [electOnAlarm, 'The alarm caused no election'],
  'split-brain': [acknowledgeEarly, 'The old leader acknowledged nothing'],
  'slow-follower': [waitForAll, 'Asynchronous'],
  'manual-failover': [sendTwice, 'No write failed'],
  'own-writes': [ignoreTokens, 'It answered once it had her comment'],
  'newer-then-older': [ignoreTokens, 'With a session'],
  'answer-before-question': [ignoreTokens, 'The causal consumer'],
  'region-lost': [ignorePoint, 'The totals add up'],
}

// The stories mostly wait, so they run side by side.
describe.concurrent('vltava demo <story>', () => {
  const names = DEMO_SCENARIOS.map(({ name }) => name)

  it('split-brain: a slow machine spends seconds after the election -> the old leader still writes, and the verdict holds', async ({
    expect,
  }) => {
    const story = findScenarioByName('split-brain')
    const run: DemoScenario['run'] = (stage) => {
      const whenInSync = stage.whenInSync.bind(stage)
      stage.whenInSync = (ids) => whenInSync(ids).then(() => (ids === undefined ? ids : stage.sleep(3_000)))
      return story.run(stage)
    }
    const { code, text } = await capture((terminal) => runDemoScenario({ ...story, run }, terminal))
    expect(code, text).toBe(0)
  })

  it.for(names)('%s: as it is -> the verdict holds, on one screen', async (name, { expect }) => {
    const { code, text } = await demo(name)
    expect(code, text).toBe(0)
    expect(text).toContain('Verdict: it holds.\n  ok  ')
    const lines = text.trimEnd().split('\n')
    expect(lines.length, text).toBeLessThan(30)
    expect(lines.filter((line) => line.length > 100)).toEqual([])
  })

  it.for(names)(
    '%s: a defect -> the verdict names the broken claim, exit code 1',
    async (name, { expect }) => {
      const story = findScenarioByName(name)
      const [plant, claim] = DEFECTS[name]!
      const run: DemoScenario['run'] = (stage) => {
        plant(stage)
        return story.run(stage)
      }
      const { code, text } = await capture((terminal) => runDemoScenario({ ...story, run }, terminal))
      expect(text).toContain('Verdict: it does NOT hold.')
      expect(text).toContain(`  NO  ${claim}`)
      expect(code).toBe(1)
    },
  )

  it('a story that hangs -> names the condition, and its files go', async ({ expect }) => {
    let directory = '.'
    const run: DemoScenario['run'] = async (stage) => {
      directory = stage.cluster.directory!
      await stage.waitUntil('pigs fly', () => false)
      return []
    }
    await expect(
      capture((terminal) => runDemoScenario({ ...DEMO_SCENARIOS[0]!, run }, terminal, 1)),
    ).rejects.toThrow('waited until pigs fly')
    expect(existsSync(directory)).toBe(false)
  })

  it.for(['--list', '--help'])('%s -> names every story', async (option, { expect }) => {
    const { code, text } = await demo(option)
    expect([code, names.filter((name) => !text.includes(name))]).toEqual([0, []])
  })

  it.for([
    ['splitbrain', 'the nearest is split-brain'],
    ['SLOW', 'the nearest is slow-follower'],
    ['lost-writes --json', 'leave out --json'],
    ['--list --keep', 'cannot be used with'],
  ] as const)('%s -> exit code 2: %s', async ([args, message], { expect }) => {
    expect(await demo(...args.split(' '))).toEqual({ code: 2, text: expect.stringContaining(message) })
  })

  it('ranges: a gap, a repetition and disorder -> each stays visible', ({ expect }) => {
    expect(formatKeyRanges(['1', '2', '4', '4', '5', '3', 'X'])).toBe('1-2,4,4-5,3,X')
  })
})
