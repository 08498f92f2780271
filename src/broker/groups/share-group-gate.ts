// A coordinator of an older release would skip the records of a share group, and give its name to a consumer group. So the first
// share group waits until the controller has locked such releases out.

import { VltavaError } from '../../model/errors.ts'
import { SHARE_GROUPS_METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { enableShareGroups } from '../../protocol/queues/share-group-peer-apis.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'

const ENABLE_TIMEOUT_MS = 2_000

export type ShareGroupGateOptions = Pick<BrokerContext, 'controllerChannel' | 'registry'>

export class ShareGroupGate {
  readonly #options: ShareGroupGateOptions
  #isConfirmed = false
  #opening: Promise<void> | null = null

  constructor(options: ShareGroupGateOptions) {
    this.#options = options
  }

  get isOpen(): boolean {
    const { metadataVersion } = this.#options.registry.appliedImage
    return this.#isConfirmed || metadataVersion >= SHARE_GROUPS_METADATA_VERSION
  }

  /** @throws VltavaError UNSUPPORTED_VERSION, COORDINATOR_NOT_AVAILABLE */
  open(): Promise<void> {
    this.#opening ??= this.#enable().finally(() => {
      this.#opening = null
    })
    return this.#opening
  }

  async #enable(): Promise<void> {
    const timeout = { timeoutMs: ENABLE_TIMEOUT_MS }
    try {
      await this.#options.controllerChannel.request(enableShareGroups, timeout, timeout)
      this.#isConfirmed = true
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      const { code, message } = error
      if (code === 'UNSUPPORTED_VERSION')
        throw new VltavaError(code, `Queues need a release newer than 0.2.0 on all nodes. ${message}`)
      throw new VltavaError('COORDINATOR_NOT_AVAILABLE', `The first queue needs the controller: ${message}`)
    }
  }
}
