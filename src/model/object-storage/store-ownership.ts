// What the metadata holds about the cluster's claims on its prefix in the object store (ADR 70). A copy of a cluster's data directories has
// the same prefix, and would delete the original's objects as garbage. So only the cluster with the latest claim may change the store. A
// claim is an object with a rising generation number.
//
// A claim is firm if the cluster is sure that it is the original. Otherwise it is tentative, which allows no deletions until a waiting time
// has passed without a *rival*, a claim of another cluster. The metadata records each broker's site, to tell a restart from a copy.
import { type Infer, integer, list, nullable, oneOf, struct, text } from '../../base/schema.ts'
import { nodeIdSchema } from '../id-schemas.ts'

/** The most unconfirmed claims. Each broker has one claim in flight, and leaves it behind if it crashes. */
export const PENDING_CLAIMS_MAX = 1_000
const SITES_MAX = 10_000

export const claimGenerationSchema = integer(0, Number.MAX_SAFE_INTEGER)
export const claimTokenSchema = text(40)

// An operator orders a takeover, to give the store to this cluster although another one has claimed it.
/** A `takeover` outbids every claim. Other clusters see it as firm, but its own cluster waits as after a tentative one. */
export const claimKindSchema = oneOf(['firm', 'tentative', 'takeover'])

export type ClaimKind = Infer<typeof claimKindSchema>

/** Where a broker runs, as far as a copy of its files would differ. Unknown parts are empty. */
export const brokerSiteSchema = struct({
  /** The inode of the data directory. */
  inode: text(40),
  /** When the data directory was created, in nanoseconds. */
  createdAt: text(40),
  /** A checksum of the host name, the path of the data directory and the advertised address. */
  location: text(40),
  /** The boot id of the machine. */
  bootId: text(100),
})

export type BrokerSite = Infer<typeof brokerSiteSchema>

// After a takeover or a forced recovery, for example, the store may have objects that the metadata does not name, but that are the only
// copy of what the former cluster uploaded. While `keepId` is set, the collector, which deletes unreferenced objects, spares those. A
// takeover that is ordered to delete them clears `keepId`.
export const storeOwnershipSchema = struct({
  /** The generation of the last claim that met no rival; 0 before the first. */
  generation: claimGenerationSchema,
  /** Later claims of this cluster, oldest first. Their objects may or may not exist. */
  pending: list(
    struct({
      /** Higher than that of every earlier claim. */
      generation: claimGenerationSchema,
      /** Random, and part of the object's key. */
      token: claimTokenSchema,
      /** What the claim does once it is confirmed. */
      kind: claimKindSchema,
    }),
    PENDING_CLAIMS_MAX,
  ),
  /** The generation since which deletions wait for a firm claim; null if they are allowed. */
  waitingSince: nullable(claimGenerationSchema),
  /** Names the list of the objects that the collector must spare; null if there is none. */
  keepId: nullable(claimTokenSchema),
  /** Where each broker was at its last claim. */
  sites: list(
    struct({
      brokerId: nodeIdSchema,
      /** Its directory and machine. */
      site: brokerSiteSchema,
    }),
    SITES_MAX,
  ),
})

export type StoreOwnership = Infer<typeof storeOwnershipSchema>

export const NO_OWNERSHIP: StoreOwnership = {
  generation: 0,
  pending: [],
  waitingSince: null,
  keepId: null,
  sites: [],
}

export function highestGeneration({ generation, pending }: StoreOwnership): number {
  return pending.at(-1)?.generation ?? generation
}
