import { describe, expect, onTestFinished, test } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import { equalBytes } from '../../src/base/bytes.ts'
import { seededRandom } from '../../src/base/random.ts'
import type { ObjectStore, StreamedBody } from '../../src/io/object-storage/store/object-store.ts'

const DIGITS = Uint8Array.of(0, 1, 2, 3, 4, 5, 6, 7, 8, 9)

/** Every entry of every page, sorted, with the size after each key. */
export async function listAll(store: ObjectStore, prefix: string, shallow = false): Promise<string[]> {
  const entries: string[] = []
  let token: string | null = null
  for (let pages = 0; pages < 100; pages++) {
    const page = await store.list(prefix, { token, shallow })
    entries.push(...page.objects.map(({ key, sizeBytes }) => `${key} ${sizeBytes}`), ...page.directories)
    token = page.nextToken
    if (token === null) return entries.sort()
  }
  throw new Error('the listing does not end')
}

/** @param openStore opens the store of that name, which is empty the first time */
export function objectStoreContract(name: string, openStore: (name: string) => ObjectStore): void {
  let stores = 0
  const open = (storeName = `store-${++stores}`): ObjectStore => {
    const store = openStore(storeName)
    onTestFinished(() => store.close())
    return store
  }
  describe(`object store contract: ${name}`, () => {
    readContract(open)
    bodyContract(open)
    listContract(open)
  })
}

function readContract(open: (name?: string) => ObjectStore): void {
  test('put: then get, head, overwrite and delete -> another client sees each step', async () => {
    const [writer, reader] = [open('shared'), open('shared')]
    const key = '-a_/B.1/c.log'
    await writer.put(key, DIGITS)
    expect(await reader.get(key)).toEqual(DIGITS)
    expect(await reader.head(key)).toEqual({ key, sizeBytes: 10 })
    await writer.put(key, new Uint8Array(0))
    expect(await reader.get(key)).toEqual(new Uint8Array(0))
    expect(await reader.head(key)).toEqual({ key, sizeBytes: 0 })
    await writer.delete(key)
    expect(await reader.get(key)).toBeNull()
    expect(await listAll(reader, '', true)).toEqual([])
  })

  test('a missing key: also one that is a prefix of others -> null, and deleting it succeeds', async () => {
    const store = open()
    await store.put('a/b', DIGITS)
    for (const key of ['a', 'a/c', 'x/y']) {
      expect(await store.get(key)).toBeNull()
      expect(await store.get(key, { position: 2, length: 1 })).toBeNull()
      expect(await store.head(key)).toBeNull()
    }
    await store.delete('x/y')
    expect(await listAll(store, '')).toEqual(['a/b 10'])
  })

  test('OBJ-20: get: a range -> exactly its bytes, or an error if the object ends before it', async () => {
    const store = open()
    await store.put('a', DIGITS)
    await store.put('empty', new Uint8Array(0))
    expect(await store.get('a', { position: 0, length: 10 })).toEqual(DIGITS)
    expect(await store.get('a', { position: 3, length: 2 })).toEqual(Uint8Array.of(3, 4))
    expect(await store.get('a', { position: 9, length: 1 })).toEqual(Uint8Array.of(9))
    for (const [key, position, length] of [
      ['a', 0, 11],
      ['a', 9, 2],
      ['a', 10, 1],
      ['a', 99, 1],
      ['empty', 0, 1],
    ] as const)
      await expect(store.get(key, { position, length })).rejects.toMatchObject({
        code: 'REMOTE_OBJECT_DAMAGED',
      })
  })

  test.each([5, 500_000])(
    'get: %i bytes into a view -> that view, and nothing around it changes',
    async (length) => {
      const store = open()
      const bytes = Uint8Array.from({ length: length + 2 }, (_, index) => 1 + (index % 251))
      await store.put('a', bytes)
      const buffer = new Uint8Array(length + 2)
      const into = buffer.subarray(1, -1)
      expect((await store.get('a', { position: 1, length, into })) === into).toBe(true)
      expect([buffer[0], equalBytes(into, bytes.subarray(1, -1)), buffer.at(-1)]).toEqual([0, true, 0])
    },
  )

  test('buffers: the caller changes what it put and what it got -> the object stays', async () => {
    const store = open()
    const bytes = DIGITS.slice()
    await store.put('a', bytes)
    bytes.fill(0)
    const read = await store.get('a')
    read!.fill(0)
    expect(await store.get('a')).toEqual(DIGITS)
  })

  test('keys: empty parts, leading dots or characters that need escaping -> refused', async () => {
    const store = open()
    for (const key of ['', '/a', 'a/', 'a//b', 'a/../b', '.a', 'a b', 'a?b', 'a\\b', 'a\n']) {
      const calls = [
        store.put(key, DIGITS),
        store.get(key),
        store.head(key),
        store.delete(key),
        store.list(`${key}/`),
      ]
      for (const result of await Promise.allSettled(calls))
        expect(result).toMatchObject({ reason: { code: 'INVALID_ARGUMENT' } })
    }
  })

  test('close: a call in flight, and a later one -> both reject', async () => {
    const store = open()
    await store.put('a', DIGITS)
    const inFlight = store.get('a')
    store.close()
    await expect(inFlight).rejects.toMatchObject({ code: 'REMOTE_STORAGE_UNAVAILABLE' })
    await expect(store.put('b', DIGITS)).rejects.toMatchObject({ code: 'REMOTE_STORAGE_UNAVAILABLE' })
  })
}

function bodyContract(open: () => ObjectStore): void {
  /** Runs `atEnd` after the last piece has been sent. */
  const digits = (sizeBytes: number, atEnd?: () => Promise<void>): StreamedBody => ({
    sizeBytes,
    async *pieces(purpose) {
      yield DIGITS
      if (purpose === 'send') await atEnd?.()
    },
  })

  test('put: megabytes in pieces that reuse one buffer -> the same bytes come back', async () => {
    const store = open()
    const bytes = new Uint8Array(9_000_001)
    seededRandom(1).fill(bytes)
    await store.put('a', {
      sizeBytes: bytes.length,
      async *pieces() {
        const buffer = new Uint8Array(300_000)
        for (let position = 0; position < bytes.length; position += buffer.length) {
          const piece = bytes.subarray(position, position + buffer.length)
          buffer.set(piece)
          yield buffer.subarray(0, piece.length)
          buffer.fill(0)
        }
      },
    })
    expect(equalBytes((await store.get('a'))!, bytes)).toBe(true)
  })

  test('OBJ-20: put: the body throws after its last byte, or has the wrong size -> nothing is stored', async () => {
    const store = open()
    const error = new Error('the log was truncated')
    await expect(
      store.put(
        'a',
        digits(10, () => Promise.reject(error)),
      ),
    ).rejects.toBe(error)
    for (const size of [9, 11]) await expect(store.put('a', digits(size))).rejects.toThrow(`${size} bytes`)
    expect(await listAll(store, '')).toEqual([])
  })

  test('put: still in progress -> invisible', async () => {
    const store = open()
    const [sent, released] = [deferred<void>(), deferred<void>()]
    const put = store.put(
      'a',
      digits(10, () => {
        sent.resolve()
        return released.promise
      }),
    )
    await sent.promise
    expect(await listAll(store, '')).toEqual([])
    released.resolve()
    await put
    expect(await listAll(store, '')).toEqual(['a 10'])
  })
}

function listContract(open: (name?: string) => ObjectStore): void {
  test('list: deep and shallow -> only what is below the prefix, and nothing of a neighbouring store', async () => {
    const store = open('listed')
    await open('listed-too').put('a/other', DIGITS)
    for (const key of ['a/1', 'a/b/2', 'a/b/c/3', 'ab/4', 'top']) await store.put(key, DIGITS)
    expect(await listAll(store, 'a/')).toEqual(['a/1 10', 'a/b/2 10', 'a/b/c/3 10'])
    expect(await listAll(store, 'a/', true)).toEqual(['a/1 10', 'a/b/'])
    expect(await listAll(store, '', true)).toEqual(['a/', 'ab/', 'top 10'])
    expect(await listAll(store, 'none/')).toEqual([])
  })

  test('list: more than a page, and deletions between the pages -> each key once', async () => {
    const store = open()
    const keys = Array.from({ length: 1_020 }, (_, i) => `${['a/', 'a-b/', 'a0/c/'][i % 3]}${i}`)
    for (let i = 0; i < keys.length; i += 10)
      await Promise.all(keys.slice(i, i + 10).map((key) => store.put(key, DIGITS)))
    const first = await store.list('')
    expect(first.nextToken).not.toBeNull()
    const listed = first.objects.map(({ key }) => key).sort()
    for (const key of [listed[0]!, listed.at(-1)!]) await store.delete(key)
    const second = await store.list('', { token: first.nextToken })
    expect(second.nextToken).toBeNull()
    expect([...listed, ...second.objects.map(({ key }) => key)].sort()).toEqual(keys.sort())
  })
}
