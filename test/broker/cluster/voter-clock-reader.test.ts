import { setImmediate } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { TaskScope } from '../../../src/base/async/task-scope.ts'
import type { ConnectPeer } from '../../../src/broker/common/broker-environment.ts'
import { VoterClockReader } from '../../../src/broker/upkeep/clock-check.ts'
import { EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { testContext } from '../test-context.ts'

type Voter = 'answers' | 'silent' | 'unreachable' | 'no-voter'

/** Voters from node 1 on; each that answers does so in the same turn, and its clock shows its node id. */
function asking(kinds: readonly Voter[]) {
  const clock = new ManualClock()
  const asked: number[] = []
  const connectPeer = (async (nodeId: number) => {
    asked.push(nodeId)
    const kind = kinds[nodeId - 1]
    if (kind === 'unreachable') throw new VltavaError('CONNECTION_FAILED', 'refused')
    const request = () =>
      kind === 'silent'
        ? new Promise(() => {})
        : Promise.resolve({ body: { controllerId: 1, term: 1, wallMs: nodeId } })
    return { request }
  }) as unknown as ConnectPeer
  const configured = kinds.map((_, i) => ({ nodeId: i + 1, url: null }))
  const image = () => ({ ...EMPTY_IMAGE, voters: configured.filter((_, i) => kinds[i] !== 'no-voter') })
  const tasks = new TaskScope({ clock, process: { fail: (reason) => expect.unreachable(reason) } })
  const voterTimes = new VoterClockReader(
    testContext({ environment: { clock }, tasks, connectPeer, voters: configured, image }),
  )
  const told = async (asking: ReturnType<VoterClockReader['query']>) =>
    (await asking).map(({ nodeId, response }) => [nodeId, response?.wallMs ?? null])
  return { clock, tasks, asked, voterTimes, told }
}

describe('the times of the voters', () => {
  it('all answer, or say that they cannot -> at once, and only those that vote', async () => {
    const { clock, asked, voterTimes, told } = asking(['answers', 'unreachable', 'no-voter', 'answers'])
    const times = await told(voterTimes.query(() => false))
    expect([times, asked]).toEqual([
      [
        [1, 1],
        [2, null],
        [4, 4],
      ],
      [1, 2, 4],
    ])
    expect(clock.pendingTimers).toBe(0)
  })

  it('one is silent -> not waited for when the others are enough, else until the timeout', async () => {
    const { clock, voterTimes, told } = asking(['answers', 'silent', 'answers'])
    const expected = [
      [1, 1],
      [2, null],
      [3, 3],
    ]
    const isMajority = (voters: readonly { readonly response: unknown }[]): boolean =>
      voters.filter(({ response }) => response !== null).length === 2
    expect(await told(voterTimes.query(isMajority))).toEqual(expected)
    const all = told(voterTimes.query(() => false))
    await setImmediate()
    clock.advance(5_000)
    expect(await all).toEqual(expected)
    expect(clock.pendingTimers).toBe(0)
  })

  it('the broker stops -> the wait ends, and no voter is asked any more', async () => {
    const { clock, tasks, asked, voterTimes, told } = asking(['silent'])
    const waiting = told(voterTimes.query(() => false))
    await setImmediate()
    await tasks.stop()
    expect(await waiting).toEqual([[1, null]])
    expect(await told(voterTimes.query(() => false))).toEqual([[1, null]])
    expect([asked, clock.pendingTimers]).toEqual([[1], 0])
  })
})
