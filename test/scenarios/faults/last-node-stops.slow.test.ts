import { describe, expect, it } from 'vitest'
import { simulate } from '../../../src/testing/scenario/simulate.ts'
import type { ScenarioCluster } from '../../../src/testing/scenario/simulation.ts'

interface Stop {
  readonly brokers?: number
  readonly node: number
  readonly before?: (cluster: ScenarioCluster) => void
  readonly afterMs?: { readonly ms: number; readonly act: (cluster: ScenarioCluster) => void }
  readonly settings?: Readonly<Record<string, number>>
}

/** Stops a node in virtual time: how long it took, whether it left the mark of a clean stop, and what it said of its leaderships. */
async function stopped({ brokers = 3, node, before, afterMs, settings = {} }: Stop) {
  const lines: string[] = []
  const onLine = (line: string): void => void lines.push(line)
  const topics = [{ name: 't', partitions: 6 }]
  await simulate({ seed: 3, faults: [], brokers, topics, settings, onLine }, async (sim) => {
    before?.(sim.cluster)
    sim.cluster.stop(node)
    await sim.sleep(afterMs?.ms ?? 0)
    afterMs?.act(sim.cluster)
    await sim.sleep(30_000)
  })
  const timeOf = (text: string): number =>
    Number(lines.find((line) => line.includes(`node-${node} ${text}`))?.split(' ')[0] ?? Number.NaN)
  return {
    tookMs: timeOf('has stopped') - timeOf('is told to stop'),
    isClean: lines.some((line) => line.endsWith('rename /data/clean-shutdown.tmp')),
    said: lines.find((line) => line.includes(`node-${node} info controlled-shutdown`)) ?? '',
  }
}

const killOthers =
  (...ids: readonly number[]) =>
  (cluster: ScenarioCluster): void => {
    for (const id of ids) cluster.kill(id)
  }

describe('the last node of a cluster is stopped', () => {
  it.each<[string, Stop]>([
    // One of the three is the active controller.
    ['the others were killed', { node: 1, before: killOthers(2, 3) }],
    ['the others were killed', { node: 2, before: killOthers(1, 3) }],
    ['the others were killed', { node: 3, before: killOthers(1, 2) }],
    ['the only controller was killed', { brokers: 2, node: 2, before: killOthers(1) }],
    ['the hosts of the others are silent', { node: 3, before: (all) => all.partition([3], [1, 2]) }],
  ])('%s (%o) -> it gives up soon, says why, and stops cleanly', async (_name, stop) => {
    const { tookMs, isClean, said } = await stopped(stop)
    expect(said).toContain('moved=false reason="no majority of the controllers has answered')
    expect(isClean).toBe(true)
    expect(tookMs).toBeLessThan(5_000)
  })

  it('controllers that stall for a second -> it waits for them, and its leaderships move', async () => {
    const { said, isClean } = await stopped({
      node: 3,
      before: (cluster) => {
        for (const id of [1, 2]) cluster.pause(id)
      },
      afterMs: {
        ms: 1_000,
        act: (cluster) => {
          for (const id of [1, 2]) cluster.resume(id)
        },
      },
    })
    expect(said).toContain('moved=true')
    expect(isClean).toBe(true)
  })

  it('a time that the operator set -> ends the wait sooner', async () => {
    const settings = { 'controlled.shutdown.timeout.ms': 300 }
    const { tookMs, said } = await stopped({ node: 3, before: killOthers(1, 2), settings })
    expect(said).toContain('within controlled.shutdown.timeout.ms (300 ms)')
    expect(tookMs).toBeLessThan(1_000)
  })
})
