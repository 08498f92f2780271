// Sends the ISR changes that leaders propose to the controller (AlterPartition), and passes the results back.
//
// A proposal shrinks or expands the ISR, or is a `sync`. That keeps the ISR, and sets the partition's `synced` flag: every member has
// fsynced all committed records.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { IsrProposal, IsrResponse } from '../../core/replication/isr.ts'
import { fromWireError } from '../../formats/protocol/api.ts'
import { alterPartition } from '../../formats/protocol/peer/metadata-changes.ts'
import { toVltavaError } from '../../model/errors.ts'
import type { TopicPartition } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'

/** The backoff before an ISR proposal with an unknown outcome is retried. */
const RETRY_BACKOFF_MS = 100
const REQUEST_TIMEOUT_MS = 2_000

export interface ProposingLeader extends TopicPartition {
  /** Queued proposals are dropped once the leadership has ended. */
  readonly hasEnded: boolean
  onIsrResult(proposal: IsrProposal, result: IsrResponse): void
}

interface QueuedProposal {
  readonly leader: ProposingLeader
  readonly proposal: IsrProposal
}

/**
 * Batches all queued proposals, with one request in flight at a time. Requests carry a sequence number, because the controller
 * must never process a proposal after its retry.
 */
export class IsrProposer {
  readonly #context: BrokerContext
  readonly #sleeper: InterruptibleSleep
  #queuedProposals: QueuedProposal[] = []
  #isSending = false
  #requestSequence = 0

  constructor(context: BrokerContext) {
    this.#context = context
    this.#sleeper = new InterruptibleSleep(context.environment.clock)
  }

  propose(leader: ProposingLeader, proposal: IsrProposal): void {
    this.#queuedProposals.push({ leader, proposal })
    if (this.#isSending) return
    this.#isSending = true
    // Defer the send, so that the caller finishes first and other partitions can join the request.
    this.#context.environment.clock.afterPendingIo(() => {
      this.#sendQueuedProposals().catch((error: unknown) =>
        this.#context.environment.process.fail('isr proposals stopped', error),
      )
    })
  }

  /** Ends the wait for a retry, and sends nothing more. */
  stop(): void {
    this.#sleeper.stop()
  }

  async #sendQueuedProposals(): Promise<void> {
    while (this.#queuedProposals.length > 0 && !this.#sleeper.isStopped) {
      const sent = this.#queuedProposals
        .splice(0, PARTITIONS_PER_REQUEST_MAX)
        .filter(({ leader }) => !leader.hasEnded)
      const results = await this.#send(sent)
      for (const [i, { proposal }] of sent.entries()) this.#countResult(proposal, results[i]!)
      const uncertain = results.map(willBeRetried)
      sent.forEach(({ leader, proposal }, i) => {
        if (!uncertain[i]) leader.onIsrResult(proposal, results[i]!)
      })
      if (uncertain.includes(true)) await this.#sleeper.sleep(RETRY_BACKOFF_MS)
      sent.forEach(({ leader, proposal }, i) => {
        if (uncertain[i]) leader.onIsrResult(proposal, results[i]!)
      })
    }
    this.#isSending = false
  }

  #countResult({ change }: IsrProposal, result: IsrResponse): void {
    const { counters } = this.#context
    if (result.kind === 'error') counters.failedIsrUpdates++
    else if (change === 'shrink') counters.isrShrinks++
    else if (change === 'expand') counters.isrExpands++
  }

  async #send(sent: readonly QueuedProposal[]): Promise<readonly IsrResponse[]> {
    const { environment, controllerChannel, brokerEpoch } = this.#context
    const epoch = brokerEpoch()
    if (sent.length === 0 || epoch === null)
      return sent.map(() => ({ kind: 'error', code: 'REQUEST_TIMED_OUT' }))
    try {
      const partitions = sent.map(({ leader, proposal }) => ({
        topicId: leader.topicId,
        partition: leader.partition,
        leaderEpoch: proposal.leaderEpoch,
        partitionEpoch: proposal.partitionEpoch,
        isr: proposal.isr.map((member) => ({ brokerId: member.replicaId, brokerEpoch: member.brokerEpoch })),
        reason: proposal.reason.slice(0, 300),
        observedAtMs: environment.clock.wallMs(),
        synced: proposal.change === 'sync',
      }))
      const response = await controllerChannel.request(
        alterPartition,
        { brokerEpoch: epoch, partitions, sequence: ++this.#requestSequence },
        { timeoutMs: REQUEST_TIMEOUT_MS, isAdaptive: true },
      )
      return sent.map((_, i): IsrResponse => {
        const result = response.partitions[i]
        if (result === undefined) return { kind: 'error', code: 'UNKNOWN_SERVER_ERROR' }
        if (result.error !== null) return { kind: 'error', code: fromWireError(result.error).code }
        const { leaderEpoch, partitionEpoch, isr, synced } = result
        return { kind: 'committed', leaderEpoch, partitionEpoch, isr, synced }
      })
    } catch (thrown) {
      const { code, message } = toVltavaError(thrown)
      environment.log.warn('alter-partition-failed', { code, reason: message, partitions: sent.length })
      return sent.map(() => ({ kind: 'error', code }))
    }
  }
}

/** Whether the leader will retry the proposal at once. Delaying such a result prevents a busy loop. */
function willBeRetried(result: IsrResponse): boolean {
  return result.kind === 'error' && result.code !== 'INELIGIBLE_REPLICA'
}
