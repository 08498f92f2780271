// A broker's context for the unit test of one component, without a broker.
import { TaskScope } from '../../src/base/async/task-scope.ts'
import { silentLog } from '../../src/base/log.ts'
import { BrokerCounters } from '../../src/broker/common/broker-counters.ts'
import type { PartitionContext } from '../../src/broker/partition/partition.ts'
import type { HostingContext } from '../../src/broker/partition/partition-registry.ts'
import { EMPTY_IMAGE } from '../../src/core/metadata/cluster-image.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import { MemoryProcess } from '../../src/testing/process/memory-process.ts'
import { cpu } from '../io/storage/fixtures.ts'

type Context = PartitionContext & HostingContext

/** A test names the parts that its component uses, and of each part only what it needs. */
type Parts = { readonly [Name in keyof Context]?: unknown } & { readonly environment?: object }

/** The context of broker 1, which has no metadata and a healthy disk. The given `environment` extends the default one. */
export function testContext(parts: Parts = {}): Context {
  const environment = {
    clock: new ManualClock(),
    cpu,
    log: silentLog,
    process: new MemoryProcess(),
    ...parts.environment,
  }
  return {
    nodeId: 1,
    settings: {},
    tasks: new TaskScope(environment),
    counters: new BrokerCounters(),
    previousRun: { mayBeRolledBack: false },
    directory: { readOnlyReason: null },
    vitals: { sidelined: null },
    metadataCheckpoint: { position: null, update() {} },
    image: () => EMPTY_IMAGE,
    newestImage: () => EMPTY_IMAGE,
    heartbeatNow() {},
    ...parts,
    environment,
  } as unknown as Context
}
