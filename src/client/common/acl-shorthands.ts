// The short ways to write ACLs, which the CLI and the console share.
import type { AclOperation, AclResource } from '../../model/acls.ts'

/** The operations that a producer and a consumer are granted, as in kafka-acls. */
export const OPERATIONS_BY_CLIENT_ROLE: Readonly<
  Record<'producer' | 'consumer', { readonly [R in AclResource]?: readonly AclOperation[] }>
> = {
  producer: { topic: ['write', 'describe', 'create'], 'transactional-id': ['write', 'describe'] },
  consumer: { topic: ['read', 'describe'], group: ['read'] },
}

/** Adds the `User:` prefix to a bare name. Another prefix, such as `Group:`, is kept for the broker to reject. */
export function toPrincipal(name: string): string {
  // These prefixes are subject alternative names of a certificate, not principal types.
  if (/^(?:[a-z]+:\/\/|DNS:|email:|IP:|URI:)/.test(name)) return `User:${name}`
  return /^[a-z]+:/i.test(name) ? name.replace(/^user:/i, 'User:') : `User:${name}`
}

/** The prefix that a name such as `orders.*` stands for; null for any other name, including a lone `*`. */
export function starredPrefix(name: string): string | null {
  return /.\*$/.test(name) ? name.slice(0, -1) : null
}
