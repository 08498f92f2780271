// A login token can limit its client to certain record keys of a topic, with `topic-key` scopes that name a key or a key prefix. This file
// decides which keys those scopes grant.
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

/**
 * Returns a test for whether the scopes grant a key. It compares bytes, because decoding would turn different invalid keys into the same
 * text.
 */
export function grantedKeys(keyScopes: readonly Scope[]): KeyPredicate {
  const encoder = new TextEncoder()
  const exact = keyScopes.flatMap(({ key }) => (key ? [encoder.encode(key)] : []))
  const prefixes = keyScopes.flatMap(({ keyPrefix }) => (keyPrefix ? [encoder.encode(keyPrefix)] : []))
  return (key) =>
    key !== null &&
    (exact.some((granted) => equalBytes(granted, key)) ||
      prefixes.some((prefix) => equalBytes(prefix, key.subarray(0, prefix.length))))
}
