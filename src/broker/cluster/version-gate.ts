// A broker of an older release would skip or misread the records that a newer feature stores in an internal topic. So the first
// such record waits at a *gate*. Opening the gate asks the controller to raise the cluster's metadata version, which locks those
// releases out.

import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { enableKeyIndex } from '../../formats/protocol/keys/enable-key-index.ts'
import {
  enableJobControls,
  type enableShareGroups,
} from '../../formats/protocol/queues/share-group-peer-apis.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  JOB_CONTROLS_METADATA_VERSION,
  KEY_INDEX_METADATA_VERSION,
} from '../../model/metadata-format-changes.ts'
import type { ControllerChannel } from './controller-channel.ts'

const ENABLE_TIMEOUT_MS = 2_000

export interface VersionGateOptions {
  readonly controllerChannel: Pick<ControllerChannel, 'request'>
  readonly image: () => ClusterImage
}

export interface GatedFeature {
  /** A plural noun, which begins the error messages. */
  readonly name: string
  readonly metadataVersion: number
  readonly lastReleaseWithout: string
  readonly api: typeof enableShareGroups
}

/** Schedules, and a queue's order by key, limits and jitter, share one metadata version. `name` says which of them the caller needs. */
export function jobControl(name: string): GatedFeature {
  return {
    name,
    metadataVersion: JOB_CONTROLS_METADATA_VERSION,
    lastReleaseWithout: '0.3.0',
    api: enableJobControls,
  }
}

export const INDEXED_TOPICS: GatedFeature = {
  name: 'Topics with key.index',
  metadataVersion: KEY_INDEX_METADATA_VERSION,
  lastReleaseWithout: '0.3.0',
  api: enableKeyIndex,
}

export class VersionGate {
  readonly #options: VersionGateOptions
  readonly #feature: GatedFeature
  /** Set once the controller has enabled the feature, which this broker's image may not show yet. */
  #isConfirmed = false
  #opening: Promise<void> | null = null

  constructor(options: VersionGateOptions, feature: GatedFeature) {
    this.#feature = feature
    this.#options = options
  }

  get isOpen(): boolean {
    const { metadataVersion } = this.#options.image()
    return this.#isConfirmed || metadataVersion >= this.#feature.metadataVersion
  }

  /**
   * Asks the controller to enable the feature. Concurrent calls share one request.
   * @throws VltavaError UNSUPPORTED_VERSION, COORDINATOR_NOT_AVAILABLE
   */
  open(): Promise<void> {
    this.#opening ??= this.#enable().finally(() => {
      this.#opening = null
    })
    return this.#opening
  }

  async #enable(): Promise<void> {
    const { name, lastReleaseWithout, api } = this.#feature
    const timeout = { timeoutMs: ENABLE_TIMEOUT_MS }
    try {
      await this.#options.controllerChannel.request(api, timeout, timeout)
      this.#isConfirmed = true
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      const { code, message } = error
      if (code === 'UNSUPPORTED_VERSION')
        throw new VltavaError(
          code,
          `${name} need a release newer than ${lastReleaseWithout} on all nodes. ${message}`,
        )
      throw new VltavaError(
        'COORDINATOR_NOT_AVAILABLE',
        `${name} are not enabled yet, and that needs the controller: ${message}`,
      )
    }
  }
}
