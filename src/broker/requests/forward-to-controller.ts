// Passes a client's admin request to the active controller. Some APIs respond only once this broker has applied the change.
import type { Clock } from '../../base/clock.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { ControllerChannel } from '../cluster/controller-channel.ts'
import { requireStoreForTiering, type TieringGateOptions, turnsTieringOn } from './tiering-gate.ts'

export interface ForwardingOptions extends TieringGateOptions {
  readonly clock: Clock
  readonly controllerChannel: ControllerChannel
  /** Resolves when this broker has applied the metadata up to the offset, or after the timeout. */
  readonly whenApplied: (metadataOffset: MetadataOffset, timeoutMs: number) => Promise<void>
  /** What the request must wait for; null if nothing. */
  readonly beforeForwarding?: () => Promise<void> | null
}

export async function forwardToController<A extends AnyApi>(
  api: A,
  request: RequestOf<A>,
  options: ForwardingOptions,
): Promise<ResponseOf<A>> {
  const { clock, controllerChannel, whenApplied, image } = options
  const { timeoutMs } = request
  const deadlineMs = clock.monotonicMs() + timeoutMs
  if (turnsTieringOn(api, request, image)) await requireStoreForTiering(options)
  const wait = options.beforeForwarding?.() ?? null
  if (wait !== null) await wait
  const leftMs = wait === null ? timeoutMs : Math.max(1, Math.floor(deadlineMs - clock.monotonicMs()))
  const body = await controllerChannel.request(api, request, { timeoutMs: leftMs })
  if (api.respondsAfterApply) {
    await whenApplied(body.metadataOffset, Math.max(0, deadlineMs - clock.monotonicMs()))
  }
  return body
}
