import { describe, expect, it } from 'vitest'
import type { Log } from '../../src/base/log.ts'
import type { QuorumContext } from '../../src/controller/controller.ts'
import { StaticDefaultsAdopter } from '../../src/controller/static-defaults-adopter.ts'
import type { Decision, DecisionContext } from '../../src/core/metadata/decisions/decision.ts'
import { clusterOf, contextOf, decided, epochOf } from '../core/metadata/cluster-fixture.ts'

function twoBrokers() {
  const warnings: unknown[] = []
  const controller = {
    image: clusterOf([1, 2]),
    activeTerm: 1,
    async run<Response>(decide: (context: DecisionContext) => Decision<Response>): Promise<Response> {
      const decision = decide(contextOf(this.image))
      this.image = decided(this.image, decision)
      return decision.response
    },
  }
  const ignore = (): void => {}
  const log: Log = {
    child: () => log,
    debug: ignore,
    info: ignore,
    error: ignore,
    warn: (_event, fields) => void warnings.push(fields?.['reason']),
  }
  const adopter = new StaticDefaultsAdopter({ controller, log } as unknown as QuorumContext)
  const heartbeat = (brokerId: number, hours: string | null) =>
    adopter.onHeartbeat(brokerId, {
      brokerEpoch: epochOf(controller.image, brokerId),
      topicDefaults: hours === null ? null : [{ name: 'log.retention.hours', value: hours }],
    })
  return { heartbeat, warnings, adopted: () => [...controller.image.staticTopicDefaults.values()] }
}

describe('static topic defaults in heartbeats', () => {
  it('no broker has one -> nothing is decided', () => {
    expect(twoBrokers().heartbeat(1, null)).toBeNull()
  })

  it('the brokers differ, agree, then remove it -> one warning, adopted, removed', async () => {
    const { heartbeat, warnings, adopted } = twoBrokers()
    await heartbeat(2, null)
    for (let i = 0; i < 3; i++) await heartbeat(1, '1')
    expect(warnings).toEqual([expect.stringContaining('3600000 on broker 1, not set on broker 2')])
    await heartbeat(2, '1')
    expect(adopted()).toEqual(['1'])
    for (const brokerId of [1, 2]) await heartbeat(brokerId, null)
    expect(adopted()).toEqual([])
  })
})
