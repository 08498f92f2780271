// Watches a node's own disk and event loop (ADR 121). It is the shell of DiskJudge and LoopDelays: it runs their timer, probes the disk, and
// asks the peers for their disk times. It needs neither its own disk nor an active controller, since both may be what has failed. While
// the disk is well and no peer asks, it does no I/O.
//
// A node is *sidelined* while it leaves its work to others, because its disk is much worse than theirs. The *witnesses* are the peers that
// have reported their disk times for that comparison. A *probe* is a test of this node's own disk. Each tick gives the judge a reading of
// the disk's meter. Only while the judge is suspicious does the node probe and ask, and the answers count at the following ticks.

import { setTimerAfterIo } from '../../base/async/deadlines.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import { type Timer, untilNextTickMs } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { ConnectPeer } from '../../broker/common/broker-environment.ts'
import { type ClusterImage, ordinaryBrokers } from '../../core/metadata/cluster-image.ts'
import { type DiskCondition, DiskJudge, LoopDelays } from '../../core/replication/disk-judge.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { probeDisk } from '../../formats/protocol/peer/partial-failures.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { DiskTimes, Vitals } from '../../model/vitals.ts'

const TICK_MS = 500
/** A disk may make no progress for this many round-trip timeouts. So a cluster that is tuned for slow links is more patient here too. */
const STALL_ROUND_TRIPS = 2.5
/** The least pause after a probe, and after a request to a peer. A slow disk gets a pause as long as one of its fsyncs. */
const PAUSE_MIN_MS = 250
/** While a peer asks, an fsync completes at least this often. Any longer time since the last one counts against the disk. */
const SYNC_INTERVAL_MS = 750

interface VitalsMonitorOptions {
  readonly nodeId: NodeId
  readonly tasks: TaskScope
  readonly log: Log
  readonly directory: LogDirectory
  readonly roundTripTimeoutMs: number
  readonly connectPeer: ConnectPeer
  readonly image: () => ClusterImage | null
  /** Called when the node is sidelined or returns, and when its fault changes. node-server.ts passes this on to the broker. */
  readonly onChange: () => void
  /** Called at every tick while the node is sidelined, unless it is recovering. node-server.ts then lets the controller resign. */
  readonly whileBad: () => void
}

export class VitalsMonitor {
  readonly #options: VitalsMonitorOptions
  readonly #judge: DiskJudge
  readonly #loopDelays = new LoopDelays()
  readonly #witnesses = new Map<NodeId, DiskTimes>()
  /** The peers with a request in flight or in the pause after one. `#isProbing` likewise includes the pause. */
  readonly #askedPeers = new Set<NodeId>()
  #isProbing = false
  #timer: Timer | null = null
  #dueAtMs = Number.POSITIVE_INFINITY

  constructor(options: VitalsMonitorOptions) {
    this.#options = options
    this.#judge = new DiskJudge(options.nodeId, STALL_ROUND_TRIPS * options.roundTripTimeoutMs)
  }

  get sidelined(): Vitals['sidelined'] {
    return this.#judge.sidelined
  }

  get diskCondition(): DiskCondition | null {
    return this.#judge.condition
  }

  get meter(): LogDirectory['meter'] {
    return this.#options.directory.meter
  }

  get report(): Vitals {
    const nowMs = this.#options.tasks.clock.monotonicMs()
    return {
      sidelined: this.#judge.sidelined,
      wasPaused: this.#loopDelays.wasPaused(nowMs, nowMs - this.#dueAtMs),
      isStarved: this.#loopDelays.isStarved,
    }
  }

  start(): void {
    this.#scheduleTick()
    this.#options.tasks.own({ cancel: () => this.#timer?.cancel() })
  }

  /** Answers `probe-disk`. */
  onPeerAsks(): ResponseOf<typeof probeDisk> {
    const { usualSyncMs, longestMs, sinceSyncMs, bytesPerSecond } = this.meter
    this.#probe()
    return {
      usualMs: Math.ceil(usualSyncMs),
      longestMs: Math.ceil(Math.max(longestMs, sinceSyncMs - SYNC_INTERVAL_MS)),
      bytesPerSecond: Math.ceil(bytesPerSecond),
      standing: this.#judge.standing,
    }
  }

  #scheduleTick(): void {
    const { clock } = this.#options.tasks
    const nowMs = clock.monotonicMs()
    // Tick more often while a file call is about to count as a stall, so that the verdict is not late.
    const delayMs = untilNextTickMs(nowMs, this.#judge.isStallNear ? TICK_MS / 4 : TICK_MS)
    this.#dueAtMs = nowMs + delayMs
    // Calls that have completed during a pause of the process are noticed first.
    this.#timer = setTimerAfterIo(clock, delayMs, () => {
      this.#tick(nowMs)
      if (!this.#options.tasks.isStopped) this.#scheduleTick()
    })
  }

  #tick(lastTickAtMs: number): void {
    const { tasks, log, onChange, whileBad } = this.#options
    const nowMs = tasks.clock.monotonicMs()
    const lateMs = Math.max(0, nowMs - this.#dueAtMs)
    this.#loopDelays.record(lateMs, nowMs)
    const sidelinedBefore = this.#judge.sidelined
    const { waitingMs, pendingBytes, usualSyncMs, bytesPerSecond } = this.meter
    // The judge grows suspicious when a file call or the usual fsync takes long. It sidelines the node only if most witnesses are much
    // quicker: at once for a call that does not return, and after some seconds for slow fsyncs. A disk that is well again is `recovering`
    // until its probation ends. The event loop's delays are subtracted, so that a starved process is not taken for a bad disk.
    this.#judge.onReading({
      elapsedMs: nowMs - lastTickAtMs,
      lateMs,
      loopDelayMs: this.#loopDelays.longestMs(nowMs),
      waitingMs,
      pendingBytes,
      usualSyncMs,
      bytesPerSecond,
      witnesses: this.#witnesses,
    })
    if (this.#judge.isSuspicious) this.#gatherEvidence()
    else this.#witnesses.clear()
    const { sidelined } = this.#judge
    if (sidelinedBefore === null && sidelined !== null) log.warn('node-sidelined', { ...sidelined })
    if (sidelinedBefore !== null && sidelined === null) log.info('node-returned', {})
    if (sidelined !== null && sidelined.fault !== 'recovering') whileBad()
    if (sidelined !== sidelinedBefore) onChange()
  }

  #gatherEvidence(): void {
    const { nodeId, tasks, image } = this.#options
    this.#probe()
    const peers = peersToCompareWith(nodeId, image())
    for (const peerId of this.#witnesses.keys()) if (!peers.has(peerId)) this.#witnesses.delete(peerId)
    for (const [peerId, url] of peers)
      if (!this.#askedPeers.has(peerId))
        tasks.spawn({ name: 'disk-comparison', onError: 'fatal' }, () => this.#ask(peerId, url))
  }

  #probe(): void {
    if (this.#isProbing) return
    const { tasks, directory } = this.#options
    this.#isProbing = true
    tasks.spawn({ name: 'disk-probe', onError: 'fatal' }, async () => {
      await directory.probe()
      await tasks.sleep(Math.max(PAUSE_MIN_MS, this.meter.usualSyncMs))
      this.#isProbing = false
    })
  }

  /** A peer that does not respond is no witness, for or against this disk. */
  async #ask(peerId: NodeId, url: string | null): Promise<void> {
    const { tasks, connectPeer, roundTripTimeoutMs: timeoutMs } = this.#options
    this.#askedPeers.add(peerId)
    try {
      const connection = await connectPeer(peerId, url)
      const { body } = await connection.request(probeDisk, {}, { timeoutMs, limitMs: timeoutMs })
      this.#witnesses.set(peerId, body)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      this.#witnesses.delete(peerId)
    }
    await tasks.sleep(Math.max(PAUSE_MIN_MS, this.#witnesses.get(peerId)?.usualMs ?? 0))
    this.#askedPeers.delete(peerId)
  }
}

/**
 * The nodes that do the same work, with their URLs: the running brokers for a broker, and else the voters. Nobody waits for a standby, so
 * it has no peers, and is never sidelined.
 */
function peersToCompareWith(nodeId: NodeId, image: ClusterImage | null): ReadonlyMap<NodeId, string | null> {
  const own = image?.brokers.get(nodeId)
  if (image === null || own?.isStandby === true) return new Map()
  const brokers = ordinaryBrokers(image).filter(({ brokerId, fenced }) => brokerId !== nodeId && !fenced)
  if (own !== undefined && brokers.length > 0)
    return new Map(brokers.map(({ brokerId, url }) => [brokerId, url]))
  const { voters } = image
  if (!voters.some((voter) => voter.nodeId === nodeId)) return new Map()
  return new Map(voters.filter((voter) => voter.nodeId !== nodeId).map((voter) => [voter.nodeId, voter.url]))
}
