import { describe, expect, it, onTestFinished } from 'vitest'
import { runCommand } from '../../../src/cli/main.ts'
import { DemoScenarioCluster } from '../../../src/cli/stories/stage.ts'
import { parseToken } from '../../../src/client/common/token.ts'
import { capture } from '../capture.ts'

const vltava = (line: string): ReturnType<typeof capture> =>
  capture((terminal) => runCommand(line.split(' '), terminal))

async function openStage(): Promise<{ readonly stage: DemoScenarioCluster; readonly run: typeof vltava }> {
  const stage = await DemoScenarioCluster.open({}, () => {})
  onTestFinished(() => stage.close())
  return { stage, run: (line) => vltava(`${line} -b ${stage.cluster.bootstrap}`) }
}

const lastLine = ({ text }: { readonly text: string }): string => text.trimEnd().split('\n').at(-1)!

describe('tokens in produce and consume', () => {
  it('wrong use -> exit code 2, and the option is named', async () => {
    const { run } = await openStage()
    for (const [line, message] of [
      ['consume t --after x', '--after: "x" is no token'],
      ['produce t a --depends-on v1.x', '--depends-on: "v1.x" is a token that was cut'],
      ['produce t a --print-token --acks 0', 'use --acks 1 or all'],
    ] as const)
      expect(await run(line)).toEqual({ code: 2, text: expect.stringContaining(message) })
  })

  it('--after with -e, a record that is not committed yet -> the end includes it', async () => {
    const { stage, run } = await openStage()
    const topic = await stage.createTopic('t')
    await stage.whenInSync()
    stage.cluster.partition([1], [3])
    const token = lastLine(await run('produce t mine --acks 1 --print-token'))
    const reading = run(`consume t -e --after ${token}`)
    await Promise.race([
      reading,
      stage.waitUntil('the read waits', () => topic.counters(1).fetchRequests > 0),
    ])
    stage.cluster.heal()
    expect(await reading).toEqual({ code: 0, text: 'mine\n' })
  })

  it('--print-token with --json -> the summary has a token of all partitions', async () => {
    const { stage, run } = await openStage()
    await stage.createTopic('t', { partitions: 2 })
    const summary = lastLine(await run('produce t a:1 b:2 c:3 d:4 e:5 f:6 -K : --print-token --json'))
    const marks = parseToken((JSON.parse(summary) as { token: string }).token)
    expect([marks.length, marks.reduce((sum, { offset }) => sum + offset, 0)]).toEqual([2, 6])
  })

  it('--causal, a dialogue across two partitions -> in the order of --depends-on', async () => {
    const { stage, run } = await openStage()
    await stage.createTopic('t', { partitions: 2 })
    let token = lastLine(await run('produce t 0 -p 0 --print-token'))
    for (const n of [1, 2, 3])
      token = lastLine(await run(`produce t ${n} -p ${n % 2} --print-token --depends-on ${token}`))
    expect(await run('consume t -e --causal')).toEqual({ code: 0, text: '0\n1\n2\n3\n' })
  })
})
