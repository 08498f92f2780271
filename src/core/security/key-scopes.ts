// Which keys of a topic the `topic-key` scopes of a token grant.
import { equalBytes } from '../../base/bytes.ts'
import type { Scope } from '../../model/login.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'

export type KeyPredicate = (key: Uint8Array | null) => boolean

/** The keys of internal topics belong to the brokers, so no such scope applies to them. */
export function keyScopesOf(scopes: readonly Scope[], topic: string): readonly Scope[] {
  if (isInternalTopicName(topic)) return []
  return scopes.filter(
    ({ resource, name, isPrefix }) =>
      resource === 'topic-key' && (isPrefix ? topic.startsWith(name) : topic === name),
  )
}

/** It compares bytes: decoding would turn different invalid keys into the same text. */
export function grantedKeys(keyScopes: readonly Scope[]): KeyPredicate {
  const encoder = new TextEncoder()
  const exact = keyScopes.flatMap(({ key }) => (key ? [encoder.encode(key)] : []))
  const prefixes = keyScopes.flatMap(({ keyPrefix }) => (keyPrefix ? [encoder.encode(keyPrefix)] : []))
  return (key) =>
    key !== null &&
    (exact.some((granted) => equalBytes(granted, key)) ||
      prefixes.some((prefix) => equalBytes(prefix, key.subarray(0, prefix.length))))
}
