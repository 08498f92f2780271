import { expect, it } from 'vitest'
import { addBrokerHandlers } from '../../src/controller/broker-handlers.ts'
import { BrokerSessions } from '../../src/controller/broker-sessions.ts'
import type { Controller, DecideCommand, QuorumContext } from '../../src/controller/controller.ts'
import { StaticDefaultsAdopter } from '../../src/controller/static-defaults-adopter.ts'
import type { Voter } from '../../src/controller/voter.ts'
import type { ClusterImage } from '../../src/core/metadata/cluster-image.ts'
import { brokerHeartbeat } from '../../src/formats/protocol/peer/broker-lifecycle.ts'
import type { NodeId } from '../../src/model/ids.ts'
import { METADATA_VERSION } from '../../src/model/metadata-format-changes.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import {
  clusterOf,
  contextOf,
  decided,
  epochOf,
  incarnation,
  withTopic,
} from '../core/metadata/cluster-fixture.ts'
import { FULL, misses, WELL } from '../core/metadata/decisions/conditions-fixture.ts'
import { CONTROLLER_DEFAULTS } from './controller-cluster.ts'

/** Heartbeats of brokers at an active controller that commits at once and counts who looks at the topics. */
class Heartbeats {
  scans = 0
  #heartbeat!: (call: never) => unknown
  #image: ClusterImage

  constructor(image: ClusterImage) {
    this.#image = this.#counting(image)
    const settings = CONTROLLER_DEFAULTS
    const sessions = new BrokerSessions(
      {
        nodeId: 1,
        term: 1,
        clock: new ManualClock(),
        settings,
        isDisconnected: () => false,
        fence: () => Promise.resolve(true),
      },
      image,
    )
    const run = <Response>(decide: DecideCommand<Response>): Promise<Response> => {
      const decision = decide(contextOf(this.#image))
      if (decision.records.length > 0) this.change((before) => decided(before, decision))
      return Promise.resolve(decision.response)
    }
    const controller = { sessions, run, image, activeTerm: 1 } as unknown as Controller
    const voter = {
      controller,
      context: { settings: {} },
      replicaAdjuster: { onHeartbeat: () => {} },
      staticDefaults: new StaticDefaultsAdopter({ controller } as QuorumContext),
      brokerConflicts: {
        unlessInConflict: (_connection: unknown, _applied: unknown, handle: () => unknown) => handle(),
      },
    } as unknown as Voter
    addBrokerHandlers((api, handler) => {
      if (api.key === brokerHeartbeat.key) this.#heartbeat = (call) => handler(voter, call)
    })
  }

  change(change: (image: ClusterImage) => ClusterImage): void {
    const { scans } = this
    this.#image = this.#counting(change(this.#image))
    this.scans = scans
  }

  /** @returns how often the topics were looked at */
  async send(brokerId: NodeId, condition = WELL): Promise<number> {
    const { scans } = this
    const connection = {
      identity: { nodeId: brokerId, incarnationId: incarnation(brokerId) },
      onClose: () => {},
    }
    const body = {
      brokerEpoch: epochOf(this.#image, brokerId),
      ...{ metadataOffset: 0, metadataVersion: METADATA_VERSION, wantUnfenced: true, wantShutdown: false },
      ...{ offlineLogs: [], damagedLogs: [], droppedTails: [], topicDefaults: null },
      ...condition,
    }
    await this.#heartbeat({ body, connection } as never)
    return this.scans - scans
  }

  #counting(image: ClusterImage): ClusterImage {
    const { topics } = image
    const count = (): void => void this.scans++
    return {
      ...image,
      get topics() {
        count()
        return topics
      },
    }
  }
}

it('heartbeats while a broker has a full disk -> the partitions are looked at again only after something has changed', async () => {
  const heartbeats = new Heartbeats(withTopic(clusterOf([1, 2, 3]), [{ replicas: [1, 2, 3] }]))
  for (const brokerId of [1, 2, 3]) expect(await heartbeats.send(brokerId)).toBe(0)
  expect(await heartbeats.send(3, FULL)).toBe(1)
  for (const brokerId of [1, 2, 1, 2]) expect(await heartbeats.send(brokerId)).toBe(0)
  expect(await heartbeats.send(3, FULL)).toBe(0)
  expect(await heartbeats.send(2, misses(3))).toBe(1)
  expect(await heartbeats.send(2, misses(3))).toBe(0)
  heartbeats.change((image) => withTopic(image, [{ replicas: [2, 3] }], 'another-topic000000000'))
  expect(await heartbeats.send(1)).toBe(1)
  expect(await heartbeats.send(1)).toBe(0)
})
