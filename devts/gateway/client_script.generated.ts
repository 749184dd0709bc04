// deno-fmt-ignore-file
// Written by `deno task generate`. Run that again after a change of the sources, or a merge conflict here.

/** The module `client.js`, for pages without a bundler. */
export const CLIENT_SCRIPT: string = `var W="types=devts",N={toJSON:()=>null},B=/^(?:(?:Ui|I)nt(?:8|16|32)|Uint8Clamped|Float(?:32|64)|Big(?:Ui|I)nt64)Array$/;
function y(n){return typeof n=="object"&&n!==null?n:{}}function E(n,t){if(st(n))return n;let e=(i,a)=>({$:[i,a??null]}),
r=i=>Array.from(i,a=>E(a,t));if(typeof n=="number")return e("number",Object.is(n,-0)?"-0":\`\${n}\`);if(typeof n=="string")
return e("string",n.split("\\uFFFD"));if(typeof n=="bigint")return e("bigint",\`\${n}\`);if(n===void 0||n===N)return e("unde\\
fined");if(Array.isArray(n)){let i=r(n);return i.every((a,f)=>a===n[f])?n:i}if(n instanceof Date)return e("Date",n.toJSON());
let s=y(n),o=t&&ArrayBuffer.isView(n);if(typeof s.toJSON=="function"&&!o)return E(s.toJSON(),t);if(n instanceof Map)return e(
"Map",r(n));if(n instanceof Set)return e("Set",r(n));let c=Object.prototype.toString.call(n).slice(8,-1);if(n instanceof
ArrayBuffer)return e(c,G(new Uint8Array(n)));if(ArrayBuffer.isView(n)&&B.test(c)){let{buffer:i,byteOffset:a,byteLength:f}=n;
return e(c,G(new Uint8Array(i,a,f)))}c!=="Object"&&t?.(c);let u=Object.entries(s).filter(([,i])=>!/^(undefined|function|symbol)$/.
test(typeof i)).map(([i,a])=>[i,E(a,t)]);return Object.hasOwn(s,"$")?e("Object",Object.fromEntries(u)):u.every(([i,a])=>a===
s[i])?n:Object.fromEntries(u)}function st(n){return typeof n=="number"?Math.abs(n)<=Number.MAX_SAFE_INTEGER&&!Object.is(
n,-0):typeof n=="string"?!n.includes("\\uFFFD"):n===null||typeof n=="boolean"}function G(n){let t="";for(let e of n)t+=String.
fromCharCode(e);return btoa(t)}function P(n,t){let e=c=>P(c,t),r=c=>Object.fromEntries(Object.entries(y(c)).map(([u,d])=>[
u,e(d)]));if(Array.isArray(n))return n.map(e);if(typeof n!="object"||n===null)return n;if(!("$"in n))return r(n);let[s,o]=Array.
isArray(n.$)?n.$:[];if(s!=="undefined"){if(s==="Object")return r(o);if(s==="Date"&&(o===null||typeof o=="string"))return t?
new Date(o??NaN):o;if(Array.isArray(o)){if(s==="string")return o.join("\\uFFFD");if(s==="Set")return new Set(o.map(e));if(s===
"Map"&&o.every(Array.isArray))return new Map(o.map(([c,u])=>[e(c),e(u)]))}else if(typeof o=="string"&&typeof s=="string"){
if(s==="number")return Number(o);if(s==="bigint")return BigInt(o);let{buffer:c}=Uint8Array.from(atob(o),u=>u.charCodeAt(
0));if(s==="ArrayBuffer")return c;if(B.test(s))return new(y(globalThis))[s](c)}throw new SyntaxError("A tagged value is \\
malformed")}}var b=class extends Error{name="RequestError";status;code;retryAfter=0;isOfGateway=!1;isTyped=!1;constructor(t,e,r,s){super(
r,s),this.status=t,this.code=e}};function M(n){let{status:t,code:e,message:r}=y(n);return typeof t!="number"||typeof e!=
"string"||typeof r!="string"?null:Object.assign(new b(t,e,r),{isOfGateway:!0})}async function J(n){let{status:t,headers:e}=n,
{error:r,typed:s}=y(await n.json().catch(()=>null)),o=M(r),{code:c="http",message:u=\`Status \${t}\`}=y(r),d=o?.status===t?
o:new b(t,String(c),String(u)),i=e.get("retry-after")??"0",a=Date.parse(e.get("date")??"")||Date.now(),f=/^[\\d.]+$/.test(
i)?1e3*Number(i):Date.parse(i)-a;return d.retryAfter=f>0?f:0,d.isTyped=s===!0,d}function $({status:n,isOfGateway:t}){return[
0,408,429,502,503,504].includes(n)||!t&&n>=520}function F(n){return n.isOfGateway&&n.status<500&&!$(n)}function x({retryAfter:n},t){
let e=Math.min(5e3,100*2**t);return Math.min(2**30,n+e*(1+Math.random())/2)}var z="devts-key",O="topics/",H=\`\${O}/\`,v="after:";var ot=1e4,it=2**23;function q(n,t,e={}){return Y(n,"topic",O+t,e)}function X(n,t,e,r={}){let s=\`\${H}\${encodeURIComponent(
t)}/\${e}\`;return Y(n,"log",s,r)}function Y(n,t,e,{from:r,after:s,signal:o,status:c}){if(r!==void 0&&s!==void 0)throw new TypeError(
\`Cannot read a \${t}: pass \\\`from\\\` or \\\`after\\\`, not both\`);let u=s!==void 0?v+s:r instanceof Date?r.toISOString():\`\${r??
(t==="log"?"start":"end")}\`,d=[],i=0,a=null,f,l=!1,p=()=>{},m=()=>{a?.(),a=null,p()},k=()=>n.add(e,u,{start(){},event(){},
message(h,w,T){u=v+w,d.push({...y(h),cursor:w}),i+=T,d.length>=ot||i>=it?m():p()},status(h,w){h==="closed"&&(f=w),p(),c?.(
h,w)}});async function*S(){o?.addEventListener("abort",m);try{for(;!l;){o?.throwIfAborted();let h=d;d=[],i=0;for(let w of h)
o?.throwIfAborted(),yield w;if(!(h.length>0)){if(f)throw f;a??=k(),await new Promise(w=>p=w)}}}finally{o?.removeEventListener(
"abort",m),m()}}let g=S();return{next:()=>g.next(),return(){return l=!0,m(),g.return(void 0)},[Symbol.asyncIterator](){return this}}}var at=1e4,C=class{base;#e;constructor(t,e){this.base=String(t).replace(/\\/+$/,""),this.#e=e}url(){let{document:t,location:e}=y(
globalThis),r=String(y(t).baseURI??y(e).href);return new URL(this.base||"/",r.startsWith("http")?r:"file:")}failure(t,e=!1){
if(t instanceof b)return t;let r=this.base||"the gateway",s=e?\`The request to \${r} was not answered in time, and may sti\\
ll take effect\`:\`Cannot reach \${r}\`;return new b(0,"unreachable",s,{cause:t})}decode(t){return P(t,this.#e.exact===!0)}async send(t,e,r,s){
let{headers:o,fetch:c=fetch,credentials:u="same-origin"}=this.#e,d=new Headers(typeof o=="function"?await lt(o(),r):o),i={
headers:d,signal:r,credentials:u};e!==void 0&&(d.set("content-type","application/json"),Object.assign(i,{method:"POST",body:e}));
for(let[f,l]of Object.entries(s))d.set(f,l);let a=await c(this.base+t,i);if(a.ok)return a;throw await J(a)}async call({path:t,
body:e,isUnsafe:r,wait:s=0,signal:o}){let{typed:c,plain:u}=e?ft(e[0]):{},d={"idempotency-key":crypto.getRandomValues(new Uint32Array(
4)).join("-")},i=\`application/json; \${W}\`,a=async l=>{if(c!==void 0){let p={...d,accept:i,"content-type":i};try{return await this.
send(t,c,l,p)}catch(m){let{status:k,isOfGateway:S,isTyped:g}=this.failure(m);if(k!==400||!S||g||u===void 0)throw m}}return await this.
send(t,u,l,{...e&&!r&&d,accept:i})},f=ct(s+(this.#e.timeout??3e4));for(let l=0;;l++){o?.throwIfAborted();let p=new AbortController,
m=()=>p.abort(),k=Math.min(r?1/0:at*2**l,f(),2**30),S=setTimeout(m,k);o?.addEventListener("abort",m);let g;try{let{typed:T,
...R}=y(await(await a(p.signal)).json());return T?y(this.decode(R)):R}catch(T){g=this.failure(T,p.signal.aborted)}finally{
clearTimeout(S),o?.removeEventListener("abort",m)}if(o?.throwIfAborted(),!(r?g.status===429:$(g)))throw g;let h=x(g,l),w=h>=
f();if(await ut(Math.min(h,f()),o),w||f()===0)throw g}}};function ct(n){let[t,e]=[Date.now(),performance.now()];return()=>Math.
max(0,n-Math.max(Date.now()-t,performance.now()-e))}function ut(n,t){return new Promise((e,r)=>{let s=()=>{clearTimeout(
o),t?.removeEventListener("abort",s),t?.aborted?r(t.reason):e()},o=setTimeout(s,n);t?.addEventListener("abort",s)})}function ft(n){
let t;try{t=JSON.stringify(n??null)}catch{}let e=E(n,s=>{throw new TypeError(\`Cannot send a value of the type \${s}: send\\
 plain data\`)});return{...t!==void 0&&{plain:t},...!(e===n&&typeof n=="object"&&n!==null)&&{typed:JSON.stringify({value:e})}}}
function lt(n,t){return new Promise((e,r)=>{t.addEventListener("abort",()=>r(t.reason)),Promise.resolve(n).then(e,r)})}async function V(n,t,e){let r=[],s=()=>r.forEach(c=>clearTimeout(c)),o=c=>{s(),!t.signal.aborted&&(r=[setTimeout(()=>t.abort(),
15e3)],c&&r.push(setTimeout(e.stalled,2e3)))};t.signal.addEventListener("abort",s),o(!0);try{let c=(await n).body?.pipeThrough(
new TextDecoderStream,t).getReader(),u="";for(let d;(d=(await c?.read())?.value)!==void 0;){let i=(u+d).split(\`

\`);u=i.pop()??"",o(u!=="");for(let a of i){t.signal.throwIfAborted();let[,f,l]=/^event: (\\w+)\\ndata: (.*)$/s.exec(a)??[];
f&&l&&e.message(f,JSON.parse(l))}}}finally{t.abort()}}function j(n,t,e){let[r,,s]=t;typeof s=="string"?n.cursor=[s,0]:r==="event"?n.cursor&&=[n.cursor[0],n.cursor[1]+1]:n.name.
startsWith(O)||(n.cursor=null),n.receive(t,e)}function K({name:n,key:t,cursor:e},r){return e&&n.startsWith(O)?[n,v+e[0]]:
r&&e?[n,t,e.join(".")]:[n,t]}var dt=1500,ht=2e4,Q=3e4,L=class{#e;#t;#y=\`\${Date.now()} \${Math.random()}\`;#o;#c;#n=!1;#l=0;#r=new Map;#s;#i=new Map;#b=0;#m=0;#u;#d=-1/0;#a=0;#f=()=>{
this.separate(!1),this.#t()};constructor(t,e){this.#e="BroadcastChannel"in globalThis?t:null,this.#t=e}get isGuest(){return this.#s!==
void 0}guests(){for(let[t,{heardAt:e}]of this.#r)performance.now()-e>ht&&this.#k(t,!1);return[...this.#r.values()].flatMap(
({watches:t})=>[...t.values()])}opened(t,e,r){this.#e!==null&&(t.user!==this.#c?.user&&(this.close(),this.#o=new BroadcastChannel(
\`devts 1 \${this.#e} \${t.user}\`),this.#o.onmessage=({data:[s,o,c]})=>{(o===""||o===this.#y)&&this.#A(s,c)},this.#w("addEv\\
entListener")),this.#c=t,this.#l=e,this.#n=r&&!this.isGuest,this.#n&&this.#p("",{type:"offer"}))}follow(t,e){if(this.#s===
void 0)return this.#t();let r=new Map([...this.#i].map(([s,o])=>[o,s]));this.#i=new Map(t.map(s=>[r.get(s)??++this.#b,s])),
this.#m=e.until,this.#p(this.#s,{type:"carry",watches:[...this.#i].map(([s,{name:o,key:c,cursor:u}])=>[s,o,c,u])}),this.#u??=
setTimeout(this.#f,dt)}separate(t){for(let e of this.#r.keys())this.#k(e,t);this.#s&&this.#p(this.#s,{type:"part",isRefusal:t}),
clearTimeout(this.#u),this.#s=this.#u=void 0,this.#i.clear(),this.#n=!1}close(){this.#o&&(this.separate(!1),this.#o.close(),
this.#o=this.#c=void 0,this.#w("removeEventListener"))}#w(t){for(let e of["pagehide","freeze"])globalThis[t]?.(e,this.#f,
!0)}#A(t,e){if(e.type==="offer"){if(!this.#n)return;if(t>this.#y)return this.#p(t,{type:"offer"});if(performance.now()<this.#a)
return;this.separate(!1),this.#s=t,this.#t()}else e.type==="carry"?this.#O(t,e.watches):t!==this.#s?e.type==="part"&&this.#r.
delete(t):e.type==="message"?this.#h(e.id,e.message):e.type==="part"?e.isRefusal?this.#g():this.#f():(clearTimeout(this.#u),
this.#u=void 0)}#O(t,e){let r=this.#r.get(t)?.watches,o=this.#l+this.guests().length-(r?.size??0)+e.length>(this.#c?.watches??
0);if(!this.#n||o)return this.#k(t,o);let c=new Map(e.map(([u,d,i,a])=>{let f=r?.get(u)??{name:d,key:i,cursor:a,receive:l=>{
let p=this.#r.get(t)?.watches;p?.get(u)===f&&(this.#p(t,{type:"message",id:u,message:l}),l[0]==="end"&&p.delete(u))}};return[
u,f]}));this.#r.set(t,{heardAt:performance.now(),watches:c}),this.#p(t,{type:"confirm"}),e.some(([u])=>!r?.has(u))&&this.#t()}#h(t,e){
let r=this.#i.get(t);if(r){if(Date.now()>this.#m)return this.#f();if(e[0]==="end"){this.#i.delete(t);let{status:s,code:o}=y(
e[1]);if(s===403||o==="too_many_watches")return this.#g()}j(r,e,!0)}}#g(){let t=performance.now();t-this.#d<2*Q&&(this.#a=
t+Q),this.#d=t,this.#f()}#k(t,e){this.#r.delete(t),this.#p(t,{type:"part",isRefusal:e})}#p(t,e){this.#o?.postMessage([this.#y,
t,e])}};var pt="document"in globalThis,Z=100,yt=3e5,mt=8e3,wt=5e3,gt=5e3,I=class{#e;#t=new Set;#y=crypto.getRandomValues(new Uint32Array(
2)).join("-");#o;#c;#n=!1;#l=!1;#r=!1;#s;#i=1/0;#b=-1/0;#m=0;#u=0;constructor(t,e=pt){this.#e=t,this.#o=new L(e?t.url().
href:null,()=>this.#d())}add(t,e,r){let s={name:t,key:e,handler:r,cursor:null,failures:0,retryAt:0,receive:(o,c)=>this.#O(
s,o,c)};return this.#t.add(s),this.#h(s,"connecting"),this.#d(),()=>{this.#g(s)&&this.#a(wt)}}#d(){this.#n?this.#l=!0:this.#a(
this.#b+Z-performance.now())}#a(t){let e=performance.now()+t;e>=this.#i||this.#t.size===0||(clearTimeout(this.#s),this.#i=
e,this.#s=setTimeout(()=>this.#w(),Math.max(0,t)))}#f(){clearTimeout(this.#s),this.#i=1/0,this.#c?.abort(),this.#c=void 0,
this.#n=this.#l=!1}async#w(){this.#f();let t=this.#o,e=this.#b=performance.now(),r=Date.now(),s=[...this.#t].filter(({retryAt:h})=>h<=
e);for(let{retryAt:h}of this.#t)h>e&&this.#a(h-e);let o=[...s,...t.guests()];if(o.length===0)return;let c=t.isGuest?"che\\
ck":e<this.#m?"poll":"stream",u=c!=="check"&&!this.#r&&o.some(({cursor:h})=>h),d=o.map(h=>K(h,u)),i=this.#c=new AbortController,
a=\`/watch?client=\${this.#y}&mode=\${c}\`,f={accept:"text/event-stream"},l,p=!1,m;this.#n=c!=="poll",this.#r=!1;let k=(h,w)=>{
h==="open"?(l=bt(w,r),t.opened(l,s.length,c!=="check")):h==="renew"?p=!0:l||t.close(),this.#l&&this.#a(Z),this.#n=this.#l=
!1;let[T,R,rt]=Array.isArray(w)?w:[],D=o[Number(T)];D&&j(D,[h,R,rt],l!==void 0),(h==="start"||h==="resume"||p)&&(this.#u=
0)},S=()=>{c!=="stream"||!l&&!this.#n||(this.#m=performance.now()+yt,this.#w())},g=this.#e.send(a,JSON.stringify(d),i.signal,
f);await V(g,i,{message:k,stalled:S}).catch(h=>m=h),this.#c===i&&(this.#n=!1,!p||!l?this.#A(s,this.#e.failure(m),u||o.length>
s.length):c!=="check"?this.#d():(t.follow(s.filter(h=>this.#t.has(h)&&h.retryAt<=e),l),this.#a(e+Math.min(mt,l.duration)-
performance.now())))}#A(t,e,r){let s=r&&[400,413].includes(e.status);if(this.#o.separate(s),s)return this.#r=!0,this.#d();
let o=F(e)?"closed":"connecting";for(let c of t)this.#h(c,o,e);this.#a(x(e,++this.#u))}#O(t,[e,r,s],o){if(!this.#t.has(t))
return;if(e==="end"){let d=M(r)??this.#e.failure(r);if(F(d)&&(o||d.status!==401))return this.#h(t,"closed",d);let i=performance.
now();i-t.retryAt>gt&&(t.failures=0);let a=x(d,++t.failures);return t.retryAt=i+a,this.#a(a),this.#h(t,"connecting",d)}let{
handler:c}=t,u=o?this.#e.decode(r):r;if(e==="event"&&t.name.startsWith(O)){let{length:d}=JSON.stringify([r]);return c.message?.(
u,String(s),d)}if(e==="event")return U(()=>c.event(u));e==="start"&&U(()=>c.start(u)),this.#h(t,"open")}#h(t,e,r){if(!this.#t.
has(t))return;let s=t.status!==e||r&&!t.hasCause;t.hasCause=r!==void 0,s&&(t.status=e,e==="closed"&&this.#g(t),U(()=>t.handler.
status?.(e,r)))}#g(t){return this.#t.delete(t)?(this.#t.size===0&&(this.#f(),this.#o.close()),!0):!1}};function bt(n,t){
let{user:e,duration:r,limit:s,watches:o}=y(n);return{user:String(e),duration:Number(r),until:t+Number(s),watches:Number(
o)}}function U(n){try{n()}catch(t){queueMicrotask(()=>{throw t})}}var tt=5;function _(n){return Array.isArray(n)?Array.from(n,e=>_(e)??null):n&&Object.getPrototypeOf(n)===Object.prototype?
Object.fromEntries(Object.entries(y(n)).map(([e,r])=>[e,_(r)])):n}function nt(n,t){let e=new C(n,t),r=new I(e),s=({result:i})=>t.
exact?i:i??null;function o(i,a){return et(f=>f==="watch"?l=>r.add(i,String(a),l):async(...l)=>{for(;l.length>0&&l.at(-1)===
void 0;)l.pop();let p=A("objects",i,a,f);return s(await e.call({path:p,body:[l]}))})}function c(i,a){let f=A("workflows",
i,a);return{async get(){let l=await e.call({path:f});return{...l,result:l.result??null}},result:l=>d("run",f,l?.signal),
async send(l,p,m){return(await u(A("workflows",i,a,l),p,m)).sent}}}function u(i,a,f){let l={...f,data:a===void 0?N:a};return e.
call({path:i,body:[l]})}async function d(i,a,f){for(;;){let l=await e.call({path:\`\${a}\${a.includes("?")?"&":"?"}wait=\${tt}\`,
wait:1e3*tt,signal:f}),{state:p}=l;if(p==="done")return s(l);if(p==="failed"||p==="cancelled"){let m=p==="failed"?"has f\\
ailed":"was cancelled";throw new b(200,p,\`The \${i} \${m}\`)}}}return et(i=>Object.assign(a=>o(i,a),{async add(a,f){return(await u(
A("jobs",i),a,f)).id},async get(a){let f=await e.call({path:A("jobs",i,a)});return{...f,result:f.result??null}},result:async(a,f)=>await d(
"job",A("jobs",i,a),f?.signal),async publish(a,f){return(await u(A("topics",i),a,f)).position},read:(a,f)=>typeof a=="st\\
ring"||typeof a=="number"?X(r,i,a,f):q(r,i,a),async start(a,f){return(await u(A("workflows",i),a,f)).id},run:a=>c(i,a),async emit(a){
await e.call({path:A("events",i),body:[t.exact?a:_(a)],isUnsafe:!0})}}))}function A(...n){if(n.some(r=>/^\\.{0,2}$/.test(
r??"")))throw new TypeError('A key or an id in a URL cannot be "", "." or ".."');let t=n.map(encodeURIComponent),e=t[2]?.
includes("%2F")?\`?\${z}=\${t[2]}\`:"";return\`/\${t.join("/")}\${e}\`}function et(n){let t={};return new Proxy(t,{get:(e,r)=>typeof r==
"symbol"||/^(then|toJSON|toString|valueOf)$/.test(r)?t[r]:n(r)})}function Kt(n,t={}){return nt(n,t)}function Qt(n,t){let e=new Set,r={state:void 0,status:"connecting"},s,o,c=u=>{r={...r,
...u};for(let{call:d}of e)d()};return{getSnapshot:()=>r,subscribe(u){let d={call:u};return e.add(d),e.size===1&&(o=n.watch(
{start:i=>c({state:s=i}),event:i=>c({state:s=t(s,i)}),status:i=>c({status:i})})),()=>{e.delete(d)&&e.size===0&&o?.()}}}}export{Kt as client,Qt as store};
`;
