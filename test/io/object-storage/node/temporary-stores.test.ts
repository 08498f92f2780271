import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { isInPrivateTmp } from '../../../../src/io/object-storage/node/directory-store.ts'
import { isTemporaryStore } from '../../../../src/io/object-storage/store/store-url.ts'

const MOUNTS = `30 1 8:1 / / ro - ext4 /dev/sda1 rw
31 30 8:1 /var/tmp/systemd-private-0a-vltava.service-x/tmp /var/tmp rw - ext4 /dev/sda1 rw
32 31 8:2 / /var/tmp/own\\040disk rw - ext4 /dev/sdb rw
33 30 8:1 /var/tmp/systemd-private-0a-ci.service-x/tmp /ci rw - ext4 /dev/sda1 rw
`

test.each([
  ['/var/tmp/store', true],
  ['/var/tmp', true],
  ['/var/tmpfiles', false],
  ['/ci/store', false],
  ['/var/tmp/own disk/store', false],
  ['/var/lib/vltava-store', false],
])('PrivateTmp: %s -> %s', async (path, expected) => {
  const directory = mkdtempSync(join(tmpdir(), 'vltava-mounts-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'mountinfo'), MOUNTS)
  expect(await isInPrivateTmp(path, join(directory, 'mountinfo'))).toBe(expected)
})

test.each([
  ['file:///var/tmp/store', '/var/lib/vltava', true],
  ['file:///dev/shm', '/data', true],
  ['file:///var/tmp/test/store', '/var/tmp/test/data', false],
  ['file:///run/media/usb', '/data', false],
  ['file:///tmpfiles', '/data', false],
  ['file:///var/folders/x/T/store', '/data', true],
  ['file:///C:/ann/AppData/Local/Temp/store', 'C:\\data', true],
  ['s3://tmp/store', '/data', false],
])('a temporary store: %s beside the data in %s -> %s', (url, dataPath, expected) => {
  expect(isTemporaryStore(url, dataPath)).toBe(expected)
})
