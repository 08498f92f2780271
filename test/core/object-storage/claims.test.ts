import { describe, expect, it } from 'vitest'
import {
  type ClaimFacts,
  claimName,
  matchSites,
  parseClaimName,
  planClaim,
  rivalClaims,
} from '../../../src/core/object-storage/claims.ts'
import { NO_OWNERSHIP } from '../../../src/model/object-storage/store-ownership.ts'

const SITE = { inode: '1', createdAt: '1', location: 'a', bootId: 'a' }
const ownership = {
  ...NO_OWNERSHIP,
  generation: 5,
  sites: [1, 2].map((brokerId) => ({ brokerId, site: SITE })),
}
const firm = { generation: 6, isFirm: true, token: 'a-b_c' }
const tentative = { ...firm, isFirm: false }

describe('claims', () => {
  it('a name -> the same claim, and other names -> none', () => {
    expect([firm, tentative].map((claim) => parseClaimName(claimName(claim)))).toEqual([firm, tentative])
    expect(['notes.txt', '6-firm-a', `${claimName(firm)}/x`].map(parseClaimName)).toEqual([null, null, null])
  })

  it('old, pending and unknown claims -> only a later unknown one is a rival', () => {
    const pending = [{ generation: 6, token: 'own', kind: 'firm' as const }]
    const claims = [{ ...firm, generation: 5 }, { ...firm, token: 'own' }, firm]
    expect(rivalClaims(claims, { ...ownership, pending })).toEqual([firm])
  })

  it.each([
    [{}, 'restarted'],
    [{ inode: '2' }, 'restarted'],
    [{ createdAt: '' }, 'restarted'],
    [{ bootId: 'b' }, 'moved'],
    [{ location: 'b' }, 'moved'],
    [{ createdAt: '2' }, 'replaced'],
    [{ createdAt: '2', location: 'b' }, 'copy'],
    [{ createdAt: '', inode: '2', location: 'b' }, 'copy'],
  ])('a site differs in %j -> %s, unless another broker stayed', (change, match) => {
    const now = new Map([[1, { ...SITE, ...change }]])
    expect(matchSites(ownership, now)).toBe(match)
    expect(matchSites(ownership, now.set(2, SITE))).toBe('restarted')
  })

  const waiting = { ...ownership, waitingSince: 5 }
  it.each<[string, Partial<ClaimFacts>, object]>([
    ['a restart', {}, { kind: 'firm', keepsUnknown: false }],
    ['a move', { match: 'moved' }, { kind: 'tentative', keepsUnknown: false }],
    ['other files', { match: 'replaced' }, { kind: 'tentative', keepsUnknown: true }],
    ['a copy', { match: 'copy' }, { refusal: 'copy' }],
    ['a restart during a wait', { ownership: waiting }, { kind: 'tentative' }],
    ['the end of a wait', { ownership: waiting, hasWaited: true }, { kind: 'firm' }],
    ['a firm rival', { rivals: [tentative, firm] }, { refusal: 'outbid' }],
    ['a tentative rival', { rivals: [tentative] }, { kind: 'firm' }],
    ['a tentative rival after a move', { rivals: [tentative], match: 'moved' }, { refusal: 'outbid' }],
    ['a tentative rival during a wait', { rivals: [tentative], ownership: waiting }, { refusal: 'outbid' }],
    [
      'a tentative rival, and no claim yet',
      { rivals: [tentative], ownership: NO_OWNERSHIP },
      { refusal: 'outbid' },
    ],
  ])('%s -> %j', (_, facts, plan) => {
    expect(
      planClaim({ ownership, rivals: [], match: 'restarted', hasWaited: false, ...facts }),
    ).toMatchObject(plan)
  })
})
