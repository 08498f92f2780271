import { expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { formatToken, parseToken, topicIdentity } from '../../../src/client/common/token.ts'
import { formatVersion, parseVersion } from '../../../src/client/keys/versions.ts'

it('versions: numbers of any size -> the same as a token, and a changed character is refused', () => {
  const random = seededRandom(1)
  const below = (bits: number): number => random.below(2 ** random.below(bits + 1))
  for (let i = 0; i < 500; i++) {
    const topic = topicIdentity('cluster', { topicId: `A-_${i}`.padEnd(22, 'z'), name: `t${i}` })
    const offset = i < 40 ? Number.MAX_SAFE_INTEGER - i : 1 + below(32) * below(21)
    const position = { topic, partition: below(31), leaderEpoch: below(31) - 1, offset }
    const version = formatVersion(position)
    expect(version).toBe(formatToken([position]))
    expect([parseVersion(version)]).toEqual(parseToken(version))
    const at = random.below(version.length)
    const changed = version
      .split('')
      .with(at, version[at] === '0' ? '1' : '0')
      .join('')
    expect(() => parseVersion(changed)).toThrow('is damaged')
  }
})
