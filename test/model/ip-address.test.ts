import { describe, expect, it } from 'vitest'
import { canonicalIp, canonicalIpOrRange } from '../../src/model/ip-address.ts'

describe('canonicalIp', () => {
  it('zeros in every choice of groups -> as the URL standard writes it', () => {
    for (let bits = 0; bits < 256; bits++) {
      const long = Array.from({ length: 8 }, (_, i) => ((bits >> i) & 1 ? '00A0' : '0000')).join(':')
      const short = new URL(`http://[${long}]`).hostname.slice(1, -1)
      expect([canonicalIp(long), canonicalIp(short)]).toEqual([short, short])
    }
  })

  it.each(['10.0.0.1', '::ffff:10.0.0.1', '0:0:0:0:0:FFFF:a00:1%eth0'])('%s -> IPv4', (address) => {
    expect(canonicalIp(address)).toBe('10.0.0.1')
  })

  it.each([
    '',
    'localhost',
    '10.0.0',
    '10.0.0.256',
    '010.0.0.1',
    '10.0.0.1:80',
    ':::',
    '1::2::3',
    '1:2:3:4::5:6:7:8',
    '[::1]',
  ])('%j -> null', (text) => {
    expect(canonicalIp(text)).toBeNull()
  })
})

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
