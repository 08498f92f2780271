import { describe, expect, it, vi } from 'vitest'
import { BlockSizeCache, NodeFileSystem } from '../../../../src/io/storage/files/node-file-system.ts'

const MIB = 1024 * 1024

describe('block sizes of a disk', () => {
  it('STO-16: Node tells frsize -> that, and the fallback is not asked', async () => {
    const sizes = new BlockSizeCache(() => Promise.reject(new Error('asked')))
    expect(await sizes.blockSizeOf('/data', { bsize: MIB, frsize: 4096 })).toBe(4096)
  })

  it('STO-16: it does not -> it is asked for once for each directory', async () => {
    const asked: string[] = []
    const sizes = new BlockSizeCache(async (path) => {
      asked.push(path)
      return path === '/data' ? 4096 : 512
    })
    for (let i = 0; i < 3; i++) {
      expect(await sizes.blockSizeOf('/data', { bsize: MIB })).toBe(4096)
      expect(await sizes.blockSizeOf('/other', { bsize: 8192 })).toBe(512)
    }
    expect(asked).toEqual(['/data', '/other'])
  })

  it('there is nothing that could tell -> bsize', async () => {
    const sizes = new BlockSizeCache(async () => null)
    expect(await sizes.blockSizeOf('/data', { bsize: 8192 })).toBe(8192)
  })

  it('the question failed for now -> bsize, and it is asked again', async () => {
    let isExhausted = true
    const sizes = new BlockSizeCache(async () => {
      if (isExhausted) throw new Error('EMFILE')
      return 4096
    })
    expect(await sizes.blockSizeOf('/data', { bsize: MIB })).toBe(MIB)
    isExhausted = false
    expect(await sizes.blockSizeOf('/data', { bsize: MIB })).toBe(4096)
  })

  it('STO-16: the space of a disk -> in blocks of that size', async () => {
    const spaceWith = (blockBytes: number) => {
      const sizes = new BlockSizeCache(async () => blockBytes)
      const blockSizeOf = sizes.blockSizeOf.bind(sizes)
      // Recent versions of Node report the real `frsize`, which would win.
      vi.spyOn(sizes, 'blockSizeOf').mockImplementation((path, { bsize }) => blockSizeOf(path, { bsize }))
      return new NodeFileSystem(sizes).space('.')
    }
    const small = await spaceWith(1)
    const large = await spaceWith(1_000)
    // Others use the disk meanwhile.
    expect(large.totalBytes / small.totalBytes).toBeGreaterThan(900)
    expect(large.totalBytes / small.totalBytes).toBeLessThan(1_100)
  })
})
