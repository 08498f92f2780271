import type { Clock } from '../../base/clock.ts'
import type { MetadataOffset } from '../../model/ids.ts'
import type { AnyApi, RequestOf, ResponseOf } from '../../protocol/api.ts'
import type { ControllerChannel } from '../cluster/controller-channel.ts'

export interface ForwardingOptions {
  readonly clock: Clock
  readonly controllerChannel: ControllerChannel
  /** Resolves when this broker has applied the metadata up to the offset, or after the timeout. */
  readonly whenApplied: (metadataOffset: MetadataOffset, timeoutMs: number) => Promise<void>
}

export async function forwardToController<A extends AnyApi>(
  api: A,
  request: RequestOf<A>,
  { clock, controllerChannel, whenApplied }: ForwardingOptions,
): Promise<ResponseOf<A>> {
  const { timeoutMs } = request
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const body = await controllerChannel.request(api, request, { timeoutMs })
  if (api.respondsAfterApply) {
    await whenApplied(body.metadataOffset, Math.max(0, deadlineMs - clock.monotonicMs()))
  }
  return body
}
