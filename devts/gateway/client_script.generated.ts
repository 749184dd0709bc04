// deno-fmt-ignore-file
// Written by `deno task generate`. Run that again after a change of the sources, or a merge conflict here.

/** The module `client.js`, for pages without a bundler. */
export const CLIENT_SCRIPT: string = `var W="types=devts",P={toJSON:()=>null},B=/^(?:(?:Ui|I)nt(?:8|16|32)|Uint8Clamped|Float(?:32|64)|Big(?:Ui|I)nt64)Array$/;
function y(n){return typeof n=="object"&&n!==null?n:{}}function E(n,t){if(et(n))return n;let e=(i,a)=>({$:[i,a??null]}),
r=i=>Array.from(i,a=>E(a,t));if(typeof n=="number")return e("number",Object.is(n,-0)?"-0":\`\${n}\`);if(typeof n=="string")
return e("string",n.split("\\uFFFD"));if(typeof n=="bigint")return e("bigint",\`\${n}\`);if(n===void 0||n===P)return e("unde\\
fined");if(Array.isArray(n)){let i=r(n);return i.every((a,l)=>a===n[l])?n:i}if(n instanceof Date)return e("Date",n.toJSON());
let s=y(n),o=t&&ArrayBuffer.isView(n);if(typeof s.toJSON=="function"&&!o)return E(s.toJSON(),t);if(n instanceof Map)return e(
"Map",r(n));if(n instanceof Set)return e("Set",r(n));let c=Object.prototype.toString.call(n).slice(8,-1);if(n instanceof
ArrayBuffer)return e(c,G(new Uint8Array(n)));if(ArrayBuffer.isView(n)&&B.test(c)){let{buffer:i,byteOffset:a,byteLength:l}=n;
return e(c,G(new Uint8Array(i,a,l)))}c!=="Object"&&t?.(c);let u=Object.entries(s).filter(([,i])=>!/^(undefined|function|symbol)$/.
test(typeof i)).map(([i,a])=>[i,E(a,t)]);return Object.hasOwn(s,"$")?e("Object",Object.fromEntries(u)):u.every(([i,a])=>a===
s[i])?n:Object.fromEntries(u)}function et(n){return typeof n=="number"?Math.abs(n)<=Number.MAX_SAFE_INTEGER&&!Object.is(
n,-0):typeof n=="string"?!n.includes("\\uFFFD"):n===null||typeof n=="boolean"}function G(n){let t="";for(let e of n)t+=String.
fromCharCode(e);return btoa(t)}function M(n,t){let e=c=>M(c,t),r=c=>Object.fromEntries(Object.entries(y(c)).map(([u,d])=>[
u,e(d)]));if(Array.isArray(n))return n.map(e);if(typeof n!="object"||n===null)return n;if(!("$"in n))return r(n);let[s,o]=Array.
isArray(n.$)?n.$:[];if(s!=="undefined"){if(s==="Object")return r(o);if(s==="Date"&&(o===null||typeof o=="string"))return t?
new Date(o??NaN):o;if(Array.isArray(o)){if(s==="string")return o.join("\\uFFFD");if(s==="Set")return new Set(o.map(e));if(s===
"Map"&&o.every(Array.isArray))return new Map(o.map(([c,u])=>[e(c),e(u)]))}else if(typeof o=="string"&&typeof s=="string"){
if(s==="number")return Number(o);if(s==="bigint")return BigInt(o);let{buffer:c}=Uint8Array.from(atob(o),u=>u.charCodeAt(
0));if(s==="ArrayBuffer")return c;if(B.test(s))return new(y(globalThis))[s](c)}throw new SyntaxError("A tagged value is \\
malformed")}}var b=class extends Error{name="RequestError";status;code;retryAfter=0;isOfGateway=!1;isTyped=!1;constructor(t,e,r,s){super(
r,s),this.status=t,this.code=e}};function I(n){let{status:t,code:e,message:r}=y(n);return typeof t!="number"||typeof e!=
"string"||typeof r!="string"?null:Object.assign(new b(t,e,r),{isOfGateway:!0})}async function J(n){let{status:t,headers:e}=n,
{error:r,typed:s}=y(await n.json().catch(()=>null)),o=I(r),{code:c="http",message:u=\`Status \${t}\`}=y(r),d=o?.status===t?
o:new b(t,String(c),String(u)),i=e.get("retry-after")??"0",a=Date.parse(e.get("date")??"")||Date.now(),l=/^[\\d.]+$/.test(
i)?1e3*Number(i):Date.parse(i)-a;return d.retryAfter=l>0?l:0,d.isTyped=s===!0,d}function $({status:n,isOfGateway:t}){return[
0,408,429,502,503,504].includes(n)||!t&&n>=520}function F(n){return n.isOfGateway&&n.status<500&&!$(n)}function v({retryAfter:n},t){
let e=Math.min(5e3,100*2**t);return Math.min(2**30,n+e*(1+Math.random())/2)}var z="devts-key",O="topics/",x="after:";var nt=1e4,rt=2**23;function H(n,t,{from:e,after:r,signal:s,status:o}={}){if(e!==void 0&&r!==void 0)throw new TypeError(
"Cannot read a topic: pass \`from\` or \`after\`, not both");let c=r!==void 0?x+r:e instanceof Date?e.toISOString():\`\${e??"e\\
nd"}\`,u=[],d=0,i=null,a,l=!1,f=()=>{},p=()=>{i?.(),i=null,f()},w=()=>n.add(O+t,c,{start(){},event(){},message(m,h,S){c=x+
h,u.push({...y(m),cursor:h}),d+=S,u.length>=nt||d>=rt?p():f()},status(m,h){m==="closed"&&(a=h),f(),o?.(m,h)}});async function*k(){
s?.addEventListener("abort",p);try{for(;!l;){s?.throwIfAborted();let m=u;u=[],d=0;for(let h of m)s?.throwIfAborted(),yield h;
if(!(m.length>0)){if(a)throw a;i??=w(),await new Promise(h=>f=h)}}}finally{s?.removeEventListener("abort",p),p()}}let A=k();
return{next:()=>A.next(),return(){return l=!0,p(),A.return(void 0)},[Symbol.asyncIterator](){return this}}}var st=1e4,j=class{base;#e;constructor(t,e){this.base=String(t).replace(/\\/+$/,""),this.#e=e}url(){let{document:t,location:e}=y(
globalThis),r=String(y(t).baseURI??y(e).href);return new URL(this.base||"/",r.startsWith("http")?r:"file:")}failure(t,e=!1){
if(t instanceof b)return t;let r=this.base||"the gateway",s=e?\`The request to \${r} was not answered in time, and may sti\\
ll take effect\`:\`Cannot reach \${r}\`;return new b(0,"unreachable",s,{cause:t})}decode(t){return M(t,this.#e.exact===!0)}async send(t,e,r,s){
let{headers:o,fetch:c=fetch,credentials:u="same-origin"}=this.#e,d=new Headers(typeof o=="function"?await ct(o(),r):o),i={
headers:d,signal:r,credentials:u};e!==void 0&&(d.set("content-type","application/json"),Object.assign(i,{method:"POST",body:e}));
for(let[l,f]of Object.entries(s))d.set(l,f);let a=await c(this.base+t,i);if(a.ok)return a;throw await J(a)}async call({path:t,
body:e,isUnsafe:r,wait:s=0,signal:o}){let{typed:c,plain:u}=e?at(e[0]):{},d={"idempotency-key":crypto.getRandomValues(new Uint32Array(
4)).join("-")},i=\`application/json; \${W}\`,a=async f=>{if(c!==void 0){let p={...d,accept:i,"content-type":i};try{return await this.
send(t,c,f,p)}catch(w){let{status:k,isOfGateway:A,isTyped:m}=this.failure(w);if(k!==400||!A||m||u===void 0)throw w}}return await this.
send(t,u,f,{...e&&!r&&d,accept:i})},l=it(s+(this.#e.timeout??3e4));for(let f=0;;f++){o?.throwIfAborted();let p=new AbortController,
w=()=>p.abort(),k=Math.min(r?1/0:st*2**f,l(),2**30),A=setTimeout(w,k);o?.addEventListener("abort",w);let m;try{let{typed:T,
...C}=y(await(await a(p.signal)).json());return T?y(this.decode(C)):C}catch(T){m=this.failure(T,p.signal.aborted)}finally{
clearTimeout(A),o?.removeEventListener("abort",w)}if(o?.throwIfAborted(),!(r?m.status===429:$(m)))throw m;let h=v(m,f),S=h>=
l();if(await ot(Math.min(h,l()),o),S||l()===0)throw m}}};function it(n){let[t,e]=[Date.now(),performance.now()];return()=>Math.
max(0,n-Math.max(Date.now()-t,performance.now()-e))}function ot(n,t){return new Promise((e,r)=>{let s=()=>{clearTimeout(
o),t?.removeEventListener("abort",s),t?.aborted?r(t.reason):e()},o=setTimeout(s,n);t?.addEventListener("abort",s)})}function at(n){
let t;try{t=JSON.stringify(n??null)}catch{}let e=E(n,s=>{throw new TypeError(\`Cannot send a value of the type \${s}: send\\
 plain data\`)});return{...t!==void 0&&{plain:t},...!(e===n&&typeof n=="object"&&n!==null)&&{typed:JSON.stringify({value:e})}}}
function ct(n,t){return new Promise((e,r)=>{t.addEventListener("abort",()=>r(t.reason)),Promise.resolve(n).then(e,r)})}async function q(n,t,e){let r=[],s=()=>r.forEach(c=>clearTimeout(c)),o=c=>{s(),!t.signal.aborted&&(r=[setTimeout(()=>t.abort(),
15e3)],c&&r.push(setTimeout(e.stalled,2e3)))};t.signal.addEventListener("abort",s),o(!0);try{let c=(await n).body?.pipeThrough(
new TextDecoderStream,t).getReader(),u="";for(let d;(d=(await c?.read())?.value)!==void 0;){let i=(u+d).split(\`

\`);u=i.pop()??"",o(u!=="");for(let a of i){t.signal.throwIfAborted();let[,l,f]=/^event: (\\w+)\\ndata: (.*)$/s.exec(a)??[];
l&&f&&e.message(l,JSON.parse(f))}}}finally{t.abort()}}function R(n,t,e){let[r,,s]=t;typeof s=="string"?n.cursor=[s,0]:r==="event"?n.cursor&&=[n.cursor[0],n.cursor[1]+1]:n.name.
startsWith(O)||(n.cursor=null),n.receive(t,e)}function X({name:n,key:t,cursor:e},r){return e&&n.startsWith(O)?[n,x+e[0]]:
r&&e?[n,t,e.join(".")]:[n,t]}var ut=1500,ft=2e4,Y=3e4,L=class{#e;#t;#y=\`\${Date.now()} \${Math.random()}\`;#i;#c;#n=!1;#l=0;#r=new Map;#s;#o=new Map;#g=0;#m=0;#u;#d=-1/0;#a=0;#f=()=>{
this.separate(!1),this.#t()};constructor(t,e){this.#e="BroadcastChannel"in globalThis?t:null,this.#t=e}get isGuest(){return this.#s!==
void 0}guests(){for(let[t,{heardAt:e}]of this.#r)performance.now()-e>ft&&this.#S(t,!1);return[...this.#r.values()].flatMap(
({watches:t})=>[...t.values()])}opened(t,e,r){this.#e!==null&&(t.user!==this.#c?.user&&(this.close(),this.#i=new BroadcastChannel(
\`devts 1 \${this.#e} \${t.user}\`),this.#i.onmessage=({data:[s,o,c]})=>{(o===""||o===this.#y)&&this.#A(s,c)},this.#w("addEv\\
entListener")),this.#c=t,this.#l=e,this.#n=r&&!this.isGuest,this.#n&&this.#p("",{type:"offer"}))}follow(t,e){if(this.#s===
void 0)return this.#t();let r=new Map([...this.#o].map(([s,o])=>[o,s]));this.#o=new Map(t.map(s=>[r.get(s)??++this.#g,s])),
this.#m=e.until,this.#p(this.#s,{type:"carry",watches:[...this.#o].map(([s,{name:o,key:c,cursor:u}])=>[s,o,c,u])}),this.#u??=
setTimeout(this.#f,ut)}separate(t){for(let e of this.#r.keys())this.#S(e,t);this.#s&&this.#p(this.#s,{type:"part",isRefusal:t}),
clearTimeout(this.#u),this.#s=this.#u=void 0,this.#o.clear(),this.#n=!1}close(){this.#i&&(this.separate(!1),this.#i.close(),
this.#i=this.#c=void 0,this.#w("removeEventListener"))}#w(t){for(let e of["pagehide","freeze"])globalThis[t]?.(e,this.#f,
!0)}#A(t,e){if(e.type==="offer"){if(!this.#n)return;if(t>this.#y)return this.#p(t,{type:"offer"});if(performance.now()<this.#a)
return;this.separate(!1),this.#s=t,this.#t()}else e.type==="carry"?this.#k(t,e.watches):t!==this.#s?e.type==="part"&&this.#r.
delete(t):e.type==="message"?this.#h(e.id,e.message):e.type==="part"?e.isRefusal?this.#b():this.#f():(clearTimeout(this.#u),
this.#u=void 0)}#k(t,e){let r=this.#r.get(t)?.watches,o=this.#l+this.guests().length-(r?.size??0)+e.length>(this.#c?.watches??
0);if(!this.#n||o)return this.#S(t,o);let c=new Map(e.map(([u,d,i,a])=>{let l=r?.get(u)??{name:d,key:i,cursor:a,receive:f=>{
let p=this.#r.get(t)?.watches;p?.get(u)===l&&(this.#p(t,{type:"message",id:u,message:f}),f[0]==="end"&&p.delete(u))}};return[
u,l]}));this.#r.set(t,{heardAt:performance.now(),watches:c}),this.#p(t,{type:"confirm"}),e.some(([u])=>!r?.has(u))&&this.#t()}#h(t,e){
let r=this.#o.get(t);if(r){if(Date.now()>this.#m)return this.#f();if(e[0]==="end"){this.#o.delete(t);let{status:s,code:o}=y(
e[1]);if(s===403||o==="too_many_watches")return this.#b()}R(r,e,!0)}}#b(){let t=performance.now();t-this.#d<2*Y&&(this.#a=
t+Y),this.#d=t,this.#f()}#S(t,e){this.#r.delete(t),this.#p(t,{type:"part",isRefusal:e})}#p(t,e){this.#i?.postMessage([this.#y,
t,e])}};var lt="document"in globalThis,V=100,dt=3e5,ht=8e3,pt=5e3,yt=5e3,N=class{#e;#t=new Set;#y=crypto.getRandomValues(new Uint32Array(
2)).join("-");#i;#c;#n=!1;#l=!1;#r=!1;#s;#o=1/0;#g=-1/0;#m=0;#u=0;constructor(t,e=lt){this.#e=t,this.#i=new L(e?t.url().
href:null,()=>this.#d())}add(t,e,r){let s={name:t,key:e,handler:r,cursor:null,failures:0,retryAt:0,receive:(o,c)=>this.#k(
s,o,c)};return this.#t.add(s),this.#h(s,"connecting"),this.#d(),()=>{this.#b(s)&&this.#a(pt)}}#d(){this.#n?this.#l=!0:this.#a(
this.#g+V-performance.now())}#a(t){let e=performance.now()+t;e>=this.#o||this.#t.size===0||(clearTimeout(this.#s),this.#o=
e,this.#s=setTimeout(()=>this.#w(),Math.max(0,t)))}#f(){clearTimeout(this.#s),this.#o=1/0,this.#c?.abort(),this.#c=void 0,
this.#n=this.#l=!1}async#w(){this.#f();let t=this.#i,e=this.#g=performance.now(),r=Date.now(),s=[...this.#t].filter(({retryAt:h})=>h<=
e);for(let{retryAt:h}of this.#t)h>e&&this.#a(h-e);let o=[...s,...t.guests()];if(o.length===0)return;let c=t.isGuest?"che\\
ck":e<this.#m?"poll":"stream",u=c!=="check"&&!this.#r&&o.some(({cursor:h})=>h),d=o.map(h=>X(h,u)),i=this.#c=new AbortController,
a=\`/watch?client=\${this.#y}&mode=\${c}\`,l={accept:"text/event-stream"},f,p=!1,w;this.#n=c!=="poll",this.#r=!1;let k=(h,S)=>{
h==="open"?(f=mt(S,r),t.opened(f,s.length,c!=="check")):h==="renew"?p=!0:f||t.close(),this.#l&&this.#a(V),this.#n=this.#l=
!1;let[T,C,tt]=Array.isArray(S)?S:[],D=o[Number(T)];D&&R(D,[h,C,tt],f!==void 0),(h==="start"||h==="resume"||p)&&(this.#u=
0)},A=()=>{c!=="stream"||!f&&!this.#n||(this.#m=performance.now()+dt,this.#w())},m=this.#e.send(a,JSON.stringify(d),i.signal,
l);await q(m,i,{message:k,stalled:A}).catch(h=>w=h),this.#c===i&&(this.#n=!1,!p||!f?this.#A(s,this.#e.failure(w),u||o.length>
s.length):c!=="check"?this.#d():(t.follow(s.filter(h=>this.#t.has(h)&&h.retryAt<=e),f),this.#a(e+Math.min(ht,f.duration)-
performance.now())))}#A(t,e,r){let s=r&&[400,413].includes(e.status);if(this.#i.separate(s),s)return this.#r=!0,this.#d();
let o=F(e)?"closed":"connecting";for(let c of t)this.#h(c,o,e);this.#a(v(e,++this.#u))}#k(t,[e,r,s],o){if(!this.#t.has(t))
return;if(e==="end"){let d=I(r)??this.#e.failure(r);if(F(d)&&(o||d.status!==401))return this.#h(t,"closed",d);let i=performance.
now();i-t.retryAt>yt&&(t.failures=0);let a=v(d,++t.failures);return t.retryAt=i+a,this.#a(a),this.#h(t,"connecting",d)}let{
handler:c}=t,u=o?this.#e.decode(r):r;if(e==="event"&&t.name.startsWith(O)){let{length:d}=JSON.stringify([r]);return c.message?.(
u,String(s),d)}if(e==="event")return U(()=>c.event(u));e==="start"&&U(()=>c.start(u)),this.#h(t,"open")}#h(t,e,r){if(!this.#t.
has(t))return;let s=t.status!==e||r&&!t.hasCause;t.hasCause=r!==void 0,s&&(t.status=e,e==="closed"&&this.#b(t),U(()=>t.handler.
status?.(e,r)))}#b(t){return this.#t.delete(t)?(this.#t.size===0&&(this.#f(),this.#i.close()),!0):!1}};function mt(n,t){
let{user:e,duration:r,limit:s,watches:o}=y(n);return{user:String(e),duration:Number(r),until:t+Number(s),watches:Number(
o)}}function U(n){try{n()}catch(t){queueMicrotask(()=>{throw t})}}var K=5;function _(n){return Array.isArray(n)?Array.from(n,e=>_(e)??null):n&&Object.getPrototypeOf(n)===Object.prototype?
Object.fromEntries(Object.entries(y(n)).map(([e,r])=>[e,_(r)])):n}function Z(n,t){let e=new j(n,t),r=new N(e),s=({result:i})=>t.
exact?i:i??null;function o(i,a){return Q(l=>l==="watch"?f=>r.add(i,String(a),f):async(...f)=>{for(;f.length>0&&f.at(-1)===
void 0;)f.pop();let p=g("objects",i,a,l);return s(await e.call({path:p,body:[f]}))})}function c(i,a){let l=g("workflows",
i,a);return{async get(){let f=await e.call({path:l});return{...f,result:f.result??null}},result:f=>d("run",l,f?.signal),
async send(f,p,w){return(await u(g("workflows",i,a,f),p,w)).sent}}}function u(i,a,l){let f={...l,data:a===void 0?P:a};return e.
call({path:i,body:[f]})}async function d(i,a,l){for(;;){let f=await e.call({path:\`\${a}\${a.includes("?")?"&":"?"}wait=\${K}\`,
wait:1e3*K,signal:l}),{state:p}=f;if(p==="done")return s(f);if(p==="failed"||p==="cancelled"){let w=p==="failed"?"has fa\\
iled":"was cancelled";throw new b(200,p,\`The \${i} \${w}\`)}}}return Q(i=>Object.assign(a=>o(i,a),{async add(a,l){return(await u(
g("jobs",i),a,l)).id},async get(a){let l=await e.call({path:g("jobs",i,a)});return{...l,result:l.result??null}},result:async(a,l)=>await d(
"job",g("jobs",i,a),l?.signal),async publish(a,l){return(await u(g("topics",i),a,l)).position},read:a=>H(r,i,a),async start(a,l){
return(await u(g("workflows",i),a,l)).id},run:a=>c(i,a),async emit(a){await e.call({path:g("events",i),body:[t.exact?a:_(
a)],isUnsafe:!0})}}))}function g(...n){if(n.some(r=>/^\\.{0,2}$/.test(r??"")))throw new TypeError('A key or an id in a UR\\
L cannot be "", "." or ".."');let t=n.map(encodeURIComponent),e=t[2]?.includes("%2F")?\`?\${z}=\${t[2]}\`:"";return\`/\${t.join(
"/")}\${e}\`}function Q(n){let t={};return new Proxy(t,{get:(e,r)=>typeof r=="symbol"||/^(then|toJSON|toString|valueOf)$/.
test(r)?t[r]:n(r)})}function Xt(n,t={}){return Z(n,t)}function Yt(n,t){let e=new Set,r={state:void 0,status:"connecting"},s,o,c=u=>{r={...r,
...u};for(let{call:d}of e)d()};return{getSnapshot:()=>r,subscribe(u){let d={call:u};return e.add(d),e.size===1&&(o=n.watch(
{start:i=>c({state:s=i}),event:i=>c({state:s=t(s,i)}),status:i=>c({status:i})})),()=>{e.delete(d)&&e.size===0&&o?.()}}}}export{Xt as client,Yt as store};
`;
