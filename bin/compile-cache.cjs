'use strict'
// Lets Node 22.8 and newer keep the compiled code of the commands between starts. Node runs what it finds in the cache, so nobody but this
// user and root may be able to change it. That rules out Node's default directory, which is shared.
const fs = require('node:fs')
const Module = require('node:module')
const path = require('node:path')

/** Node never removes an entry. So each build of Vltava gets a directory for each version of Node, and only the newest ones stay. */
const BUILDS_MAX = 4

/**
 * Whether only this user and root can change what exists of the path.
 * @param {string} file
 * @returns {boolean}
 */
function isPrivate(file) {
  const stats = fs.lstatSync(file, { throwIfNoEntry: false })
  if (stats?.isSymbolicLink()) return isPrivate(path.dirname(file)) && isPrivate(fs.realpathSync(file))
  if (stats !== undefined && stats.uid !== 0 && stats.uid !== process.getuid?.()) return false
  // In a directory with the sticky bit, such as /tmp, others can add entries but cannot replace ours.
  if (stats !== undefined && (stats.mode & 0o022) !== 0 && (stats.mode & 0o1000) === 0) return false
  return path.dirname(file) === file || isPrivate(path.dirname(file))
}

/** @param {string} root */
function removeOldBuilds(root) {
  const builds = fs.readdirSync(root).map((name) => path.join(root, name))
  builds.sort((a, b) => fs.statSync(b).mtimeMs - fs.statSync(a).mtimeMs)
  for (const build of builds.slice(BUILDS_MAX)) fs.rmSync(build, { recursive: true, force: true })
}

/** @param {string} entry the built file that identifies this build */
exports.enableCompileCache = (entry) => {
  const { HOME, XDG_CACHE_HOME, NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env
  if (!Module.enableCompileCache || !process.getuid || NODE_COMPILE_CACHE || NODE_DISABLE_COMPILE_CACHE)
    return
  const root = path.join(XDG_CACHE_HOME || path.join(HOME ?? '', '.cache'), 'vltava', 'compiled')
  try {
    if (!path.isAbsolute(root) || !isPrivate(root)) return
    const { ino, ctimeMs } = fs.statSync(entry)
    const directory = path.join(root, `${process.version}-${ino}-${Math.floor(ctimeMs)}`)
    const isNew = fs.mkdirSync(directory, { recursive: true, mode: 0o700 }) !== undefined
    // Somebody else may have created a part of the path in the meantime.
    if (!isPrivate(directory)) return
    if (isNew) removeOldBuilds(root)
    Module.enableCompileCache(directory)
  } catch {
    // A command works without the cache, for example on a read-only file system.
  }
}
