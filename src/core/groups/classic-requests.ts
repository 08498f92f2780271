// The requests and results of Kafka's classic group protocol, in which one member, the group's leader, computes the assignment. JoinGroup
// and SyncGroup wait for other members, so each has a `RequestId` that gets exactly one reply, now or later.
import type { VltavaError } from '../../model/errors.ts'
import type { ClassicMemberInfo, GenerationMember } from './group-records.ts'

export type RequestId = number

/** An assignment strategy and the member's metadata for it. */
export interface Protocol {
  readonly name: string
  readonly metadata: Uint8Array
}

export interface JoinRequest {
  readonly info: ClassicMemberInfo
  /** Whether the coordinator just generated the member id, because the request had none. */
  readonly isMemberIdGenerated: boolean
  /**
   * Whether the client can be told its generated id with the error MEMBER_ID_REQUIRED, and then joins again with that id. A lost JoinGroup
   * response then leaves no unused member in the group (KIP-394).
   */
  readonly supportsMemberIdRequired: boolean
  /**
   * Whether the client understands `skipAssignment`, which lets a static member return as the leader without computing an assignment
   * (KIP-814).
   */
  readonly canSkipAssignment: boolean
  readonly protocolType: string
  readonly protocols: readonly Protocol[]
}

export interface JoinResult {
  readonly generation: number
  readonly protocol: string
  readonly leaderId: string
  readonly skipAssignment: boolean
  readonly members: readonly GenerationMember[]
}

export interface MemberIdentity {
  readonly memberId: string
  readonly instanceId: string | null
}

/** An error or null for each member that a request removes. */
export type RemovalResults = readonly (VltavaError | null)[]

export interface MemberGeneration extends MemberIdentity {
  readonly generation: number
}

export interface SyncRequest extends MemberGeneration {
  readonly protocolType: string | null
  readonly protocol: string | null
  /** Keyed by member id. Ignored unless the group leader sends it. */
  readonly assignments: ReadonlyMap<string, Uint8Array>
}

export interface SyncResult {
  readonly protocolType: string
  readonly protocol: string
  readonly assignment: Uint8Array
}

export interface JoinOrSyncReply {
  readonly requestId: RequestId
  readonly outcome: JoinResult | SyncResult | VltavaError
}
