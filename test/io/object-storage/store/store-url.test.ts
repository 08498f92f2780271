import { expect, test } from 'vitest'
import { readConfig } from '../../../../src/server/config.ts'

const read = (flags: Record<string, string>) => readConfig({ flags, environment: {}, file: null }).texts

test.each([
  [' S3://bucket/a/b/ ', 's3://bucket/a/b'],
  ['file:///var/my%20store/', 'file:///var/my%20store'],
])('remote.storage.url: %j -> %s', (given, url) => {
  expect(read({ 'remote.storage.url': given })['remote.storage.url']).toBe(url)
})

test.each([
  ['url', 's3://id:hidden@bucket', 'no credentials'],
  ['url', 's3://bucket?secret=hidden', 'no credentials'],
  ['url', 'https://id:hidden@store.invalid/bucket', 'belongs in remote.storage.s3.endpoint'],
  ['url', 's3://bucket/../hidden', 'no leading dots'],
  ['url', 's3://', 'must have a bucket'],
  ['url', 'file://hidden/store', 'three slashes'],
  ['url', 'C:\\hidden', 'file:///C:/'],
  ['url', 'file:///hidden#1', '%23'],
  ['url', '/hidden', 'file:///absolute/directory'],
  ['s3.endpoint', 'https://id:hidden@store.invalid', 'without credentials'],
  ['s3.endpoint', 'hidden:9000', 'http or https'],
])('OBJ-23: remote.storage.%s: %s -> refused without quoting it', (name, value, text) => {
  expect(() => read({ [`remote.storage.${name}`]: value })).toThrow(new RegExp(`^(?!.*hidden).*${text}`))
})

test('credentials: both a file and the chain -> refused', () => {
  const flags = {
    'remote.storage.s3.credentials.file': 'keys',
    'remote.storage.s3.credentials.provider': 'aws-chain',
  }
  expect(() => read(flags)).toThrow('remove one of the two')
})
