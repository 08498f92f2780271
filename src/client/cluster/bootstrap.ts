import { splitList } from '../../base/text-list.ts'
import { parseServerAddress } from '../../io/net/server-address.ts'
import { VltavaError } from '../../model/errors.ts'
import { showValue } from '../common/options.ts'

const BOOTSTRAP_ADDRESSES_MAX = 100

/**
 * Parses bootstrap addresses (see `parseServerAddress`), given as an array or separated by commas or spaces.
 * @returns normalized URLs without duplicates, in the given order
 * @throws VltavaError INVALID_ARGUMENT that lists every invalid entry
 */
export function parseBootstrap(bootstrap: string | readonly string[]): readonly string[] {
  const input: unknown = bootstrap
  const parts: readonly unknown[] = Array.isArray(input) ? input : [input]
  const urls = new Set<string>()
  const invalid: string[] = []
  for (const part of parts) {
    if (typeof part !== 'string') {
      invalid.push(showValue(part))
      continue
    }
    if (part.trim() === '') invalid.push('""')
    for (const entry of splitList(part)) {
      const url = parseServerAddress(entry)
      if (url === null) invalid.push(JSON.stringify(entry))
      else urls.add(url)
    }
  }
  if (invalid.length > 0 || urls.size === 0) {
    const which = invalid.length > 0 ? invalid.join(', ') : 'an empty list'
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `bootstrap: ${which} is not allowed; give addresses such as "localhost:7101", "[::1]:7101", "ws://host:7101" or ` +
        '"wss://host:7101", as a list or separated by commas.',
    )
  }
  if (urls.size > BOOTSTRAP_ADDRESSES_MAX) {
    throw new VltavaError(
      'INVALID_ARGUMENT',
      `bootstrap: ${urls.size} addresses were given, ${BOOTSTRAP_ADDRESSES_MAX} are allowed.`,
    )
  }
  return [...urls]
}
