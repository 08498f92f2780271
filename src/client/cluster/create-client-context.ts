// Constructs and connects the parts that every kind of client needs to reach a cluster.

import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { SharedAbortListeners } from '../common/shared-abort-listeners.ts'
import { TopicWarnings } from '../common/topic-warnings.ts'
import { AnyBrokerSender } from './any-broker.ts'
import { type ClientContext, type ConnectionPool, FetchSessionIds } from './client-context.ts'
import { CLIENT_SOFTWARE, type ClientInit, resolveBootstrap } from './client-init.ts'
import { ClusterView } from './cluster-view.ts'
import { CommitTimes } from './commit-times.ts'
import { Connections } from './connections.ts'
import { LastPositions } from './last-positions.ts'
import { MetadataCache } from './metadata-cache.ts'

/** @param pool replaces the client's own connections */
export function createClientContext(init: ClientInit, pool?: ConnectionPool): ClientContext {
  const { settings } = init
  const { environment, bootstrapUrls } = resolveBootstrap(init)
  const { clock, random, log } = environment
  const view = new ClusterView()
  const connections =
    pool ??
    new Connections({
      environment,
      settings,
      software: CLIENT_SOFTWARE,
      clusterId: () => view.clusterId,
      onMetadataChange: (change) => {
        context.metadata.applyMetadataChange(change)
        for (const member of context.groupMemberListeners.values()) member.applyMetadataChange(change)
        for (const coordinator of context.transactionCoordinators) coordinator.applyMetadataChange(change)
      },
      onGroupChanged: (memberId) => context.groupMemberListeners.get(memberId)?.heartbeatNow(),
      onJobsCancelled: (jobs) => context.groupMemberListeners.get(jobs.memberId)?.onJobsCancelled(jobs),
      onOffsetsAwaited: (memberId, offsets) =>
        context.groupMemberListeners.get(memberId)?.onOffsetsAwaited(offsets),
    })
  const anyBroker = new AnyBrokerSender({ clock, random, connections, view, bootstrapUrls })
  const metadata = new MetadataCache({ clock, random, log, settings, anyBroker, view })
  const context: ClientContext = {
    environment,
    settings,
    connections,
    anyBroker,
    metadata,
    backoffSleeper: new InterruptibleSleep(clock),
    commitTimes: new CommitTimes(clock),
    lastPositions: new LastPositions(),
    fetchSessionIds: new FetchSessionIds(),
    abortListeners: new SharedAbortListeners(),
    groupMemberListeners: new Map(),
    transactionCoordinators: new Set(),
    warnings: new TopicWarnings(log),
  }
  return context
}

export function closeClientContext({ metadata, backoffSleeper, connections }: ClientContext): Promise<void> {
  metadata.close()
  backoffSleeper.stop()
  return connections.close()
}
