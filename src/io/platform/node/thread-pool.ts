const LIBUV_DEFAULT_THREADS = 4

/** The size of libuv's thread pool, which runs the file operations of this process. */
export function threadPoolSize(): number {
  return Number(process.env['UV_THREADPOOL_SIZE']) || LIBUV_DEFAULT_THREADS
}
