// Sends the heartbeats of one member of a consumer group or share group to its coordinator. It never waits for application code,
// so a slow handler cannot get the member evicted.

import { InterruptibleSleep, settledWithin } from '../../base/async/waiting.ts'
import { randomId } from '../../base/random.ts'
import type { AwaitedOffsets } from '../../formats/protocol/groups.ts'
import type { CancelledJobs } from '../../formats/protocol/queues.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import { type Attempt, Call } from './call.ts'
import type { ClientContext, MemberListener } from './client-context.ts'
import type { MetadataChange } from './cluster-view.ts'
import { Coordinator } from './coordinator.ts'

/** How long `close` tries to leave the group. Failing that, the coordinator removes the member by itself. */
export const LEAVE_TIMEOUT_MS = 2_000

/** The part that differs between consumer groups and share groups: it builds the requests, and acts on their results. */
interface HeartbeatSender<Response> {
  /** The timeout for finding the coordinator, and the least one for a heartbeat. */
  readonly timeoutMs: () => number
  readonly hasJoined: () => boolean
  readonly heartbeat: (connection: Connection, timeoutMs: number) => Promise<Response>
  readonly leave: (attempt: Attempt) => Promise<unknown>
  readonly onResponse: (response: Response) => void
  /** Returns the number of consecutive failures. Throws if retrying cannot help, which ends the loop. */
  readonly onFailure: (error: VltavaError) => number
  /** Gets the offsets whose commit other clients are waiting for. */
  readonly onOffsetsAwaited?: (offsets: AwaitedOffsets) => void
  /** Gets the jobs (records of a share group) that were cancelled while this member holds them. */
  readonly onJobsCancelled?: (jobs: CancelledJobs) => void
}

export class HeartbeatLoop<Response extends { readonly heartbeatIntervalMs: number }>
  implements MemberListener
{
  readonly memberId: string
  readonly coordinator: Coordinator
  readonly #client: ClientContext
  readonly #sender: HeartbeatSender<Response>
  readonly #sleeper: InterruptibleSleep
  /** Whether to send the next heartbeat as soon as the one in flight completes, without waiting for the heartbeat interval. */
  #isDue = false
  /** The connection of the last heartbeat; null before the first. If it closes, the next heartbeat goes out at once. */
  #watched: { readonly connection: Connection; readonly stop: () => void } | null = null
  #running: Promise<void> = Promise.resolve()

  constructor(client: ClientContext, groupId: string, sender: HeartbeatSender<Response>) {
    const { clock, random } = client.environment
    this.memberId = randomId(random)
    // With `create`, the lookup of the coordinator creates its internal topic if that is missing.
    this.coordinator = new Coordinator(client, groupId, { create: true })
    this.#client = client
    this.#sender = sender
    this.#sleeper = new InterruptibleSleep(clock)
  }

  start(onFatalError: (error: unknown) => void): void {
    // The client passes what brokers push for this member to the methods of `MemberListener`, which are the next four.
    this.#client.groupMemberListeners.set(this.memberId, this)
    this.#running = this.#run().catch(onFatalError)
  }

  heartbeatNow(): void {
    this.#isDue = true
    this.#sleeper.wake()
  }

  onOffsetsAwaited(offsets: AwaitedOffsets): void {
    if (!this.#sleeper.isStopped) this.#sender.onOffsetsAwaited?.(offsets)
  }

  onJobsCancelled(jobs: CancelledJobs): void {
    this.#sender.onJobsCancelled?.(jobs)
  }

  /** Sends a heartbeat at once if the change announces a new coordinator. */
  applyMetadataChange(change: MetadataChange): void {
    if (this.coordinator.applyMetadataChange(change)) this.heartbeatNow()
  }

  /** Stops the heartbeats and leaves the group. Never rejects. */
  async leave(): Promise<void> {
    const { environment, groupMemberListeners } = this.#client
    this.#sleeper.stop()
    if (this.#watched !== null) await settledWithin(environment.clock, [this.#sendLeave()], LEAVE_TIMEOUT_MS)
    this.#watched?.stop()
    this.coordinator.close()
    groupMemberListeners.delete(this.memberId)
  }

  async #sendLeave(): Promise<void> {
    const call = new Call(this.#client, LEAVE_TIMEOUT_MS)
    // Wait for an in-flight join, which could otherwise undo the leave.
    if (!this.#sender.hasJoined()) await this.#running
    await call.exchange(this.coordinator, this.#sender.leave)
  }

  async #run(): Promise<void> {
    while (!this.#sleeper.isStopped) {
      this.#isDue = false
      try {
        const response = await this.coordinator.sendOnce(
          (connection, timeoutMs) => this.#heartbeat(connection, timeoutMs),
          this.#sender.timeoutMs(),
        )
        if (response === null || this.#sleeper.isStopped) return
        this.#sender.onResponse(response)
        if (!this.#isDue) await this.#sleeper.sleep(response.heartbeatIntervalMs)
      } catch (thrown) {
        if (!this.#sleeper.isStopped) await this.#handleFailure(toVltavaError(thrown))
      }
    }
  }

  #heartbeat(connection: Connection, timeoutMs: number): Promise<Response | null> {
    if (this.#sleeper.isStopped) return Promise.resolve(null)
    if (this.#watched?.connection !== connection) {
      this.#watched?.stop()
      this.#watched = { connection, stop: connection.onClose(() => this.heartbeatNow()) }
    }
    return this.#sender.heartbeat(connection, timeoutMs)
  }

  async #handleFailure(error: VltavaError): Promise<void> {
    const failures = this.#sender.onFailure(error)
    if (failures > 1) await this.coordinator.backOff(failures - 1)
  }
}
