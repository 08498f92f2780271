// A cluster that was started from copies of another's disks has the same id, and must not write to the original's objects (ADR 70). A
// broker's site helps to tell the two apart. It identifies the data directory, the host and address, and the boot of the machine.
import { isBrokerActive, ordinaryBrokers } from '../../../core/metadata/cluster-image.ts'
import { describeBrokerSite } from '../../../formats/protocol/object-storage/store-ownership.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BrokerSite } from '../../../model/object-storage/store-ownership.ts'
import type { BrokerEnvironment } from '../../common/broker-environment.ts'
import type { FeatureContext } from '../../feature/broker-feature.ts'

const PEER_TIMEOUT = { timeoutMs: 5_000 } as const

export interface BrokerLocation {
  /** Absolute. */
  readonly dataPath: string
  readonly advertisedUrl: string
}

export interface PeerSites {
  readonly sites: ReadonlyMap<NodeId, BrokerSite>
  readonly silent: readonly NodeId[]
}

export async function readBrokerSite(
  { fileSystem, process, cpu }: Pick<BrokerEnvironment, 'fileSystem' | 'process' | 'cpu'>,
  { dataPath, advertisedUrl }: BrokerLocation,
): Promise<BrokerSite> {
  const directory = (await fileSystem?.identify?.(dataPath)) ?? { inode: '', createdAt: '' }
  const location = cpu.crc32c(
    new TextEncoder().encode(JSON.stringify([process.hostName, dataPath, advertisedUrl])),
  )
  return { ...directory, location: location.toString(16), bootId: process.identity.bootId }
}

/** The sites of the other active brokers. Those that do not respond are left out. */
export async function readPeerSites({
  nodeId,
  image,
  peers,
}: Pick<FeatureContext, 'nodeId' | 'image' | 'peers'>): Promise<PeerSites> {
  const others = ordinaryBrokers(image()).filter((peer) => peer.brokerId !== nodeId && isBrokerActive(peer))
  const sites = new Map<NodeId, BrokerSite>()
  const requests = others.map(async ({ brokerId }) => {
    try {
      sites.set(brokerId, (await peers.toBroker(brokerId, describeBrokerSite, {}, PEER_TIMEOUT)).body.site)
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
    }
  })
  await Promise.all(requests)
  return { sites, silent: others.map(({ brokerId }) => brokerId).filter((id) => !sites.has(id)) }
}
