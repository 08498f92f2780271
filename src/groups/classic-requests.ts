// The requests and answers of Kafka's classic protocol of groups. A join and a sync wait for other members, so each brings a
// ticket, and a turn answers each ticket once: the same turn or a later one.
import type { VltavaError } from '../model/errors.ts'
import type { ClassicMemberInfo, GenerationMember } from './group-records.ts'

export type RequestId = number

/** A way to assign, and the member's input for it. */
export interface Protocol {
  readonly name: string
  readonly metadata: Uint8Array
}

export interface JoinRequest {
  readonly info: ClassicMemberInfo
  /** The member sent no id, and the one in the profile was just made for it. */
  readonly isIdNew: boolean
  /** The member can take its id first and join again, so a lost answer leaves no member behind (KIP-394). */
  readonly canConfirmId: boolean
  /** The member can lead without assigning (KIP-814). */
  readonly canSkipAssignment: boolean
  readonly protocolType: string
  /** The preferred one first. */
  readonly protocols: readonly Protocol[]
}

export interface JoinResult {
  readonly generation: number
  readonly protocol: string
  readonly leaderId: string
  readonly skipAssignment: boolean
  /** Only the leader gets them. */
  readonly members: readonly GenerationMember[]
}

export interface MemberIdentity {
  readonly memberId: string
  readonly instanceId: string | null
}

export interface MemberGeneration extends MemberIdentity {
  readonly generation: number
}

export interface SyncRequest extends MemberGeneration {
  /** null: not told. */
  readonly protocolType: string | null
  readonly protocol: string | null
  /** By member id. Only the leader's count. */
  readonly assignments: ReadonlyMap<string, Uint8Array>
}

export interface SyncResult {
  readonly protocolType: string
  readonly protocol: string
  readonly assignment: Uint8Array
}

export interface Reply {
  readonly requestId: RequestId
  readonly outcome: JoinResult | SyncResult | VltavaError
}
