// The rules that depend on the version of Node or that Wine lacks. The others are in the file system's contract.
import { expect, it } from 'vitest'
import { memoryDisk } from '../memory-disk.ts'

const REFUSED = { code: 'EPERM' }

it("Windows's rules: a removed file is still open -> its name and its directory stay until it is closed", async () => {
  const disk = memoryDisk()
  disk.plant('/d/a', new Uint8Array(1))
  disk.plant('/d/b', new Uint8Array(1))
  const handle = await disk.open('/d/a', 'read')
  await disk.remove('/d/a')
  await expect(disk.open('/d/a', 'create')).rejects.toMatchObject(REFUSED)
  await expect(disk.rename('/d/b', '/d/a')).rejects.toMatchObject(REFUSED)
  await expect(disk.link('/d/b', '/d/a')).rejects.toMatchObject(REFUSED)
  await expect(disk.remove('/d/a')).rejects.toMatchObject(REFUSED)
  await disk.remove('/d/b')
  expect(await disk.list('/d')).toEqual([{ name: 'a', isDirectory: false }])
  await expect(disk.removeDirectory('/d')).rejects.toMatchObject({ code: 'ENOTEMPTY' })
  await handle.close()
  await disk.removeDirectory('/d')
})

it("Windows's rules: a file is open -> the directories above it keep their names, until its process is killed", async () => {
  const disk = memoryDisk()
  await disk.makeDirectory('/10/e')
  await disk.makeDirectory('/1')
  await disk.open('/10/e/a', 'create')
  await expect(disk.rename('/10', '/f')).rejects.toMatchObject(REFUSED)
  await disk.rename('/1', '/2')
  await disk.afterKill().rename('/10', '/f')
})

it.each(['con', 'NUL.log', 'a:b', 'a?', 'a.', 'Orders'])(
  "Windows's rules: the name %s beside orders -> refused, also after a crash",
  async (name) => {
    const disk = memoryDisk().afterPowerLoss()
    await disk.makeDirectory('/orders')
    await expect(disk.makeDirectory(`/${name}`)).rejects.toMatchObject(REFUSED)
    await expect(disk.open(`/${name}`, 'create')).rejects.toMatchObject(REFUSED)
  },
)
