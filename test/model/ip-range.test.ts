import { expect, it } from 'vitest'
import { canonicalIpOrRange } from '../../src/model/ip-range.ts'

it.each([
  ['10.0.0.0/8', '10.0.0.0/8'],
  ['10.0.0.5/08', '10.0.0.5/8'],
  ['0.0.0.0/0', '0.0.0.0/0'],
  ['2001:DB8:0:0::/32', '2001:db8::/32'],
  ['fe80::%eth0/10', 'fe80::/10'],
  ['::1/128', '::1/128'],
  ['::ffff:10.0.0.1', '10.0.0.1'],
  ...['10.0.0.0/33', '::/129', '10.0.0.0/', '/8', '10/8', '10.0.0.0/-1', '10.0.0.0/8/8', '10.0.0.0/8\n'].map(
    (bad) => [bad, null],
  ),
  ...['10.0.0.0/255.0.0.0', '010.0.0.0/8', '::ffff:10.0.0.0/104', '::ffff:a00:0/8', '*/0'].map((bad) => [
    bad,
    null,
  ]),
])('canonicalIpOrRange: %j -> %j', (host, canonical) => {
  expect(canonicalIpOrRange(host!)).toBe(canonical)
})
