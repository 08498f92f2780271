import { isIpRange, networkBits } from '../../model/ip-address.ts'
import { CACHED_CLIENT_HOSTS_MAX } from '../../model/limits.ts'

const NO_RANGES: readonly string[] = []

/** Finds the CIDR ranges among the hosts of ACLs that contain a client's address, in a time independent of their number. */
export class HostRangeIndex {
  // The ranges by their network prefix, as a string of bits. A lookup tries each prefix of the address's bits.
  readonly #rangesByBits = new Map<string, Set<string>>()
  readonly #rangesByAddress = new Map<string, readonly string[]>()

  /** Add all hosts before the first lookup. */
  add(host: string): void {
    if (!isIpRange(host)) return
    const bits = networkBits(host)
    this.#rangesByBits.set(bits, (this.#rangesByBits.get(bits) ?? new Set<string>()).add(host))
  }

  rangesContaining(address: string): readonly string[] {
    if (this.#rangesByBits.size === 0) return NO_RANGES
    let ranges = this.#rangesByAddress.get(address)
    if (ranges === undefined) {
      const bits = networkBits(address)
      const prefixes = Array.from(bits, (_, i) => bits.slice(0, i + 1))
      ranges = prefixes.flatMap((prefix) => [...(this.#rangesByBits.get(prefix) ?? [])])
      if (this.#rangesByAddress.size >= CACHED_CLIENT_HOSTS_MAX) this.#rangesByAddress.clear()
      this.#rangesByAddress.set(address, ranges)
    }
    return ranges
  }
}
