import { setImmediate } from 'node:timers/promises'
import { expect, it } from 'vitest'
import { TaskScope } from '../../../src/base/async/task-scope.ts'
import { BrokerLifecycle } from '../../../src/broker/cluster/broker-lifecycle.ts'
import { ControllerChannel } from '../../../src/broker/cluster/controller-channel.ts'
import { PeerProber } from '../../../src/broker/cluster/peer-prober.ts'
import type { BrokerSettings } from '../../../src/broker/common/broker-environment.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import type { AnyApi, RequestOf } from '../../../src/formats/protocol/api.ts'
import { brokerHeartbeat, registerBroker } from '../../../src/formats/protocol/peer/broker-lifecycle.ts'
import { findController } from '../../../src/formats/protocol/peer/quorum.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import type { NodeId } from '../../../src/model/ids.ts'
import { METADATA_VERSION } from '../../../src/model/metadata-format-changes.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { MemoryProcess } from '../../../src/testing/process/memory-process.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { directory, incarnation } from '../../core/metadata/cluster-fixture.ts'
import { testContext } from '../test-context.ts'

/** Three controllers, of which one is active. The silent ones keep their connections. */
class Controllers {
  readonly clock = new ManualClock()
  readonly silent = new Set<NodeId>()
  active: NodeId = 1
  image: ClusterImage = {
    ...EMPTY_IMAGE,
    clusterId: 'c',
    metadataOffset: 1,
    metadataVersion: METADATA_VERSION,
  }

  connect(nodeId: NodeId): Promise<Connection> {
    const request = (api: AnyApi, body: unknown, { timeoutMs }: { readonly timeoutMs: number }) =>
      this.silent.has(nodeId) ? this.#timeOut(timeoutMs) : Promise.resolve({ body: this.#answer(api, body) })
    return Promise.resolve({ request, onClose: () => () => {} } as unknown as Connection)
  }

  #timeOut(timeoutMs: number): Promise<never> {
    return new Promise((_, reject) => {
      this.clock.setTimer(timeoutMs, () => reject(new VltavaError('REQUEST_TIMED_OUT')))
    })
  }

  #answer(api: AnyApi, body: unknown): unknown {
    if (api === findController) return { controllerId: this.active, term: this.active }
    if (api === registerBroker) return { brokerEpoch: 1 }
    expect(api).toBe(brokerHeartbeat)
    return {
      fenced: !(body as RequestOf<typeof brokerHeartbeat>).wantUnfenced,
      mayShutDown: this.active !== 1,
    }
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 10) {
      this.clock.advance(10)
      await setImmediate()
    }
  }
}

function lifecycleAt(
  controllers: Controllers,
  { log, tasks }: { readonly log: RecordingLog; readonly tasks: TaskScope },
): BrokerLifecycle {
  const { clock } = controllers
  const unset = { topicReplicationFactor: 0 }
  const settings: Partial<BrokerSettings> = {
    ...({ groups: unset, transactions: unset, timers: unset } as Partial<BrokerSettings>),
    roundTripTimeoutMs: 1_000,
    heartbeatIntervalMs: 500,
    heartbeatTimeoutMs: 2_000,
    controllerRequestTimeoutMs: 2_000,
    controlledShutdownTimeoutMs: 5_000,
    topicDefaults: [] as BrokerSettings['topicDefaults'],
  }
  const context = testContext({
    environment: { clock, log },
    settings,
    identity: { nodeId: 4, incarnationId: incarnation(4), url: 'ws://broker-4:1', rack: null },
    connectPeer: (nodeId: number) => controllers.connect(nodeId),
    connectVia: () => Promise.reject(new VltavaError('CONNECTION_FAILED')),
    tasks,
    previousRun: {
      directoryId: directory(4),
      brokerEpoch: null,
      cleanShutdown: true,
      mayBeRolledBack: false,
    },
    directory: { setBrokerEpoch: () => Promise.resolve(), readOnlyReason: null, diskReport: undefined },
    newestImage: () => controllers.image,
    vitals: { report: { sidelined: null, wasPaused: false, isStarved: false } },
  })
  const controllerChannel = new ControllerChannel(context, () =>
    [1, 2, 3].map((nodeId) => ({ nodeId, url: null, isVoter: true })),
  )
  return new BrokerLifecycle({ ...context, controllerChannel }, new PeerProber(context), {
    standbyReport: () => undefined,
    registry: () => ({
      areStartupLogsOpen: true,
      appliedOffset: 1,
      offlineLogs: [],
      damagedLogs: [],
      conflicts: { reports: [], hasUnconfirmedLogs: false },
      logsTruncatedByRecovery: [],
      applyDeferredImage: () => {},
    }),
  })
}

it('a broker stops, the active controller is silent, and heartbeats may wait long -> the next controller is found in time', async () => {
  const controllers = new Controllers()
  const log = new RecordingLog()
  const tasks = new TaskScope({ clock: controllers.clock, process: new MemoryProcess() })
  const lifecycle = lifecycleAt(controllers, { log, tasks })
  lifecycle.start()
  await controllers.pass(100)
  expect(lifecycle.isFenced).toBe(false)
  controllers.silent.add(1)
  controllers.active = 2
  const leaving = lifecycle.controlledShutdown()
  await controllers.pass(2_500)
  expect(log.named('controlled-shutdown').map(({ fields }) => fields)).toEqual([{ moved: true }])
  const running = tasks.stop()
  await Promise.all([leaving, running])
})

it('the metadata awaits its migration -> the broker stays fenced, names the remedy once, and serves afterwards', async () => {
  const controllers = new Controllers()
  const migrated = controllers.image
  controllers.image = { ...migrated, metadataVersion: 39, metadataOffset: 0 }
  const log = new RecordingLog()
  const tasks = new TaskScope({ clock: controllers.clock, process: new MemoryProcess() })
  const lifecycle = lifecycleAt(controllers, { log, tasks })
  const stateAfterHeartbeats = async () => {
    await controllers.pass(1_100)
    return [lifecycle.isFenced, log.named('upgrade-not-finalized').length]
  }
  lifecycle.start()
  // The broker has not fetched its own registration yet, so the migration may still follow.
  expect(await stateAfterHeartbeats()).toEqual([true, 0])
  controllers.image = { ...migrated, metadataVersion: 39 }
  expect(await stateAfterHeartbeats()).toEqual([true, 1])
  controllers.image = migrated
  expect(await stateAfterHeartbeats()).toEqual([false, 1])
  await tasks.stop()
})
