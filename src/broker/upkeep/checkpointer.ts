import type { Timer } from '../../base/clock.ts'
import type { LogDirectory } from '../../storage/log-directory.ts'
import type { BrokerEnvironment, BrokerSettings } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

export interface CheckpointerOptions {
  readonly environment: BrokerEnvironment
  readonly settings: Pick<BrokerSettings, 'checkpointIntervalMs' | 'producerIdExpirationMs'>
  readonly directory: LogDirectory
  readonly registry: Pick<PartitionRegistry, 'hostedPartitions'>
}

/** Periodically stores the high watermarks and the producer state of a broker's logs. */
export class Checkpointer {
  readonly #options: CheckpointerOptions
  #timer: Timer | null = null
  #inFlight: Promise<void> = Promise.resolve()

  constructor(options: CheckpointerOptions) {
    this.#options = options
  }

  start(): void {
    const { environment, settings } = this.#options
    this.#timer = environment.clock.setTimer(settings.checkpointIntervalMs, () => {
      this.#inFlight = this.checkpoint()
      this.start()
    })
  }

  /** Resolves when the checkpoint in flight has ended. */
  stop(): Promise<void> {
    this.#timer?.cancel()
    return this.#inFlight
  }

  /** Never rejects. */
  async checkpoint(): Promise<void> {
    const { directory, environment, settings, registry } = this.#options
    const highWatermarks = new Map(
      [...registry.hostedPartitions].map(({ key, highWatermark }) => [key, highWatermark]),
    )
    try {
      await directory.checkpoint(highWatermarks)
      for (const { log } of [...registry.hostedPartitions])
        await log.producers.checkpoint(settings.producerIdExpirationMs)
    } catch (error) {
      environment.log.error('checkpoint-failed', { error })
    }
  }
}
