/** Resolves to the result of a promise, or to `null` if it rejects or takes longer than `timeout` ms. */
export async function within<T>(
  timeout: number,
  promise: Promise<T>,
): Promise<T | null> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const silence = new Promise<null>((resolve) => {
    timer = setTimeout(resolve, timeout, null);
  });
  const result = await Promise.race([promise.catch(() => null), silence]);
  clearTimeout(timer);
  return result;
}
