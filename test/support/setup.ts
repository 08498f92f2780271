// Vitest runs this file again for each test file, but its imports only once in each worker.
import './byte-equality.ts'
