/** The dashboard: one document with its style and its script. The sources of the script are in `../ui/`. */
import { PAGE_SCRIPT } from "./script.generated.ts";
import { STYLE } from "./style.ts";

/** Returns the dashboard. The browser runs only the script of this response. */
export function pageResponse(): Response {
  const nonce = crypto.randomUUID();
  const policy = [
    "default-src 'none'",
    `script-src 'nonce-${nonce}'`,
    `style-src 'nonce-${nonce}'`,
    ...["connect-src 'self'", "base-uri 'none'"],
    ...["form-action 'none'", "frame-ancestors 'none'"],
  ];
  const page = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>devts</title>
<style nonce="${nonce}">${STYLE}</style>
<body>
<noscript>The dashboard needs JavaScript.</noscript>
<script nonce="${nonce}">${PAGE_SCRIPT}</script>
</html>
`;
  return new Response(page, {
    headers: {
      "content-type": "text/html; charset=utf-8",
      "content-security-policy": policy.join("; "),
      "cache-control": "no-store",
      "referrer-policy": "no-referrer",
      "x-content-type-options": "nosniff",
    },
  });
}
