// deno-fmt-ignore-file
// Written by `deno task generate`. Run that again after a change of the sources, or a merge conflict here.

/** The module `client.js`, for pages without a bundler. */
export const CLIENT_SCRIPT: string = `var _="types=devts",N={toJSON:()=>null},D=/^(?:(?:Ui|I)nt(?:8|16|32)|Uint8Clamped|Float(?:32|64)|Big(?:Ui|I)nt64)Array$/;
function y(n){return typeof n=="object"&&n!==null?n:{}}function T(n,t){if(tt(n))return n;let e=(i,o)=>({$:[i,o??null]}),
r=i=>Array.from(i,o=>T(o,t));if(typeof n=="number")return e("number",Object.is(n,-0)?"-0":\`\${n}\`);if(typeof n=="string")
return e("string",n.split("\\uFFFD"));if(typeof n=="bigint")return e("bigint",\`\${n}\`);if(n===void 0||n===N)return e("unde\\
fined");if(Array.isArray(n)){let i=r(n);return i.every((o,f)=>o===n[f])?n:i}if(n instanceof Date)return e("Date",n.toJSON());
let s=y(n),a=t&&ArrayBuffer.isView(n);if(typeof s.toJSON=="function"&&!a)return T(s.toJSON(),t);if(n instanceof Map)return e(
"Map",r(n));if(n instanceof Set)return e("Set",r(n));let c=Object.prototype.toString.call(n).slice(8,-1);if(n instanceof
ArrayBuffer)return e(c,U(new Uint8Array(n)));if(ArrayBuffer.isView(n)&&D.test(c)){let{buffer:i,byteOffset:o,byteLength:f}=n;
return e(c,U(new Uint8Array(i,o,f)))}c!=="Object"&&t?.(c);let u=Object.entries(s).filter(([,i])=>!/^(undefined|function|symbol)$/.
test(typeof i)).map(([i,o])=>[i,T(o,t)]);return Object.hasOwn(s,"$")?e("Object",Object.fromEntries(u)):u.every(([i,o])=>o===
s[i])?n:Object.fromEntries(u)}function tt(n){return typeof n=="number"?Math.abs(n)<=Number.MAX_SAFE_INTEGER&&!Object.is(
n,-0):typeof n=="string"?!n.includes("\\uFFFD"):n===null||typeof n=="boolean"}function U(n){let t="";for(let e of n)t+=String.
fromCharCode(e);return btoa(t)}function I(n,t){let e=c=>I(c,t),r=c=>Object.fromEntries(Object.entries(y(c)).map(([u,d])=>[
u,e(d)]));if(Array.isArray(n))return n.map(e);if(typeof n!="object"||n===null)return n;if(!("$"in n))return r(n);let[s,a]=Array.
isArray(n.$)?n.$:[];if(s!=="undefined"){if(s==="Object")return r(a);if(s==="Date"&&(a===null||typeof a=="string"))return t?
new Date(a??NaN):a;if(Array.isArray(a)){if(s==="string")return a.join("\\uFFFD");if(s==="Set")return new Set(a.map(e));if(s===
"Map"&&a.every(Array.isArray))return new Map(a.map(([c,u])=>[e(c),e(u)]))}else if(typeof a=="string"&&typeof s=="string"){
if(s==="number")return Number(a);if(s==="bigint")return BigInt(a);let{buffer:c}=Uint8Array.from(atob(a),u=>u.charCodeAt(
0));if(s==="ArrayBuffer")return c;if(D.test(s))return new(y(globalThis))[s](c)}throw new SyntaxError("A tagged value is \\
malformed")}}var b=class extends Error{name="RequestError";status;code;retryAfter=0;isOfGateway=!1;isTyped=!1;constructor(t,e,r,s){super(
r,s),this.status=t,this.code=e}};function L(n){let{status:t,code:e,message:r}=y(n);return typeof t!="number"||typeof e!=
"string"||typeof r!="string"?null:Object.assign(new b(t,e,r),{isOfGateway:!0})}async function G(n){let{status:t,headers:e}=n,
{error:r,typed:s}=y(await n.json().catch(()=>null)),a=L(r),{code:c="http",message:u=\`Status \${t}\`}=y(r),d=a?.status===t?
a:new b(t,String(c),String(u)),i=e.get("retry-after")??"0",o=Date.parse(e.get("date")??"")||Date.now(),f=/^[\\d.]+$/.test(
i)?1e3*Number(i):Date.parse(i)-o;return d.retryAfter=f>0?f:0,d.isTyped=s===!0,d}function M({status:n,isOfGateway:t}){return[
0,408,429,502,503,504].includes(n)||!t&&n>=520}function P(n){return n.isOfGateway&&n.status<500&&!M(n)}function E({retryAfter:n},t){
let e=Math.min(5e3,100*2**t);return Math.min(2**30,n+e*(1+Math.random())/2)}var W="devts-origin",B="devts-key",O="topics/",x="after:";var et=1e4,nt=2**23;function J(n,t,{from:e,after:r,signal:s,status:a}={}){if(e!==void 0&&r!==void 0)throw new TypeError(
"Cannot read a topic: pass \`from\` or \`after\`, not both");let c=r!==void 0?x+r:e instanceof Date?e.toISOString():\`\${e??"e\\
nd"}\`,u=[],d=0,i=null,o,f=!1,l=()=>{},p=()=>{i?.(),i=null,l()},w=()=>n.add(O+t,c,{start(){},event(){},message(g,h,S){c=x+
h,u.push({...y(g),cursor:h}),d+=S,u.length>=et||d>=nt?p():l()},status(g,h){g==="closed"&&(o=h),l(),a?.(g,h)}});async function*k(){
s?.addEventListener("abort",p);try{for(;!f;){s?.throwIfAborted();let g=u;u=[],d=0;for(let h of g)s?.throwIfAborted(),yield h;
if(!(g.length>0)){if(o)throw o;i??=w(),await new Promise(h=>l=h)}}}finally{s?.removeEventListener("abort",p),p()}}let m=k();
return{next:()=>m.next(),return(){return f=!0,p(),m.return(void 0)},[Symbol.asyncIterator](){return this}}}var rt=1e4,C=class{base;#e;constructor(t,e){this.base=String(t).replace(/\\/+$/,""),this.#e=e}url(){let{document:t,location:e}=y(
globalThis),r=String(y(t).baseURI??y(e).href);return new URL(this.base||"/",r.startsWith("http")?r:"file:")}failure(t){if(t instanceof
b)return t;let e=\`Cannot reach \${this.base||"the gateway"}\`;return new b(0,"unreachable",e,{cause:t})}decode(t){return I(
t,this.#e.exact===!0)}async send(t,e,r,s){let{headers:a,fetch:c=fetch,credentials:u="same-origin"}=this.#e,d=new Headers(
typeof a=="function"?await it(a(),r):a),i={headers:d,signal:r,credentials:u};if(e!==void 0){d.set("content-type","applic\\
ation/json"),Object.assign(i,{method:"POST",body:e});let{isSecureContext:f,origin:l}=y(globalThis);f===!1&&this.url().origin===
l&&d.set(W,l)}for(let[f,l]of Object.entries(s))d.set(f,l);let o=await c(this.base+t,i);if(o.ok)return o;throw await G(o)}async call({
path:t,body:e,isUnsafe:r,signal:s}){let{typed:a,plain:c}=e?st(e[0]):{},u={"idempotency-key":crypto.getRandomValues(new Uint32Array(
4)).join("-")},d=\`application/json; \${_}\`,i=async f=>{if(a!==void 0){let l={...u,accept:d,"content-type":d};try{return await this.
send(t,a,f,l)}catch(p){let{status:w,isOfGateway:k,isTyped:m}=this.failure(p);if(w!==400||!k||m||c===void 0)throw p}}return await this.
send(t,c,f,{...e&&!r&&u,accept:d})},o=Date.now()+(this.#e.timeout??3e4);for(let f=0;;f++){s?.throwIfAborted();let l=new AbortController,
p=()=>l.abort(),w=Math.min(r?1/0:rt*2**f,o-Date.now(),2**30),k=setTimeout(p,w);s?.addEventListener("abort",p);let m;try{
let{typed:h,...S}=y(await(await i(l.signal)).json());return h?y(this.decode(S)):S}catch(h){m=this.failure(h)}finally{clearTimeout(
k),s?.removeEventListener("abort",p)}if(s?.throwIfAborted(),!(r?m.status===429:M(m)))throw m;let g=Math.min(E(m,f),o-Date.
now());if(await new Promise(h=>setTimeout(h,g)),Date.now()>=o)throw m}}};function st(n){let t;try{t=JSON.stringify(n??null)}catch{}
let e=T(n,s=>{throw new TypeError(\`Cannot send a value of the type \${s}: send plain data\`)});return{...t!==void 0&&{plain:t},
...!(e===n&&typeof n=="object"&&n!==null)&&{typed:JSON.stringify({value:e})}}}function it(n,t){return new Promise((e,r)=>{
t.addEventListener("abort",()=>r(t.reason)),Promise.resolve(n).then(e,r)})}async function z(n,t,e){let r=[],s=()=>r.forEach(c=>clearTimeout(c)),a=c=>{s(),!t.signal.aborted&&(r=[setTimeout(()=>t.abort(),
15e3)],c&&r.push(setTimeout(e.stalled,2e3)))};t.signal.addEventListener("abort",s),a(!0);try{let c=(await n).body?.pipeThrough(
new TextDecoderStream,t).getReader(),u="";for(let d;(d=(await c?.read())?.value)!==void 0;){let i=(u+d).split(\`

\`);u=i.pop()??"",a(u!=="");for(let o of i){t.signal.throwIfAborted();let[,f,l]=/^event: (\\w+)\\ndata: (.*)$/s.exec(o)??[];
f&&l&&e.message(f,JSON.parse(l))}}}finally{t.abort()}}function v(n,t,e){let[r,,s]=t;typeof s=="string"?n.cursor=[s,0]:r==="event"?n.cursor&&=[n.cursor[0],n.cursor[1]+1]:n.name.
startsWith(O)||(n.cursor=null),n.receive(t,e)}function H({name:n,key:t,cursor:e},r){return e&&n.startsWith(O)?[n,x+e[0]]:
r&&e?[n,t,e.join(".")]:[n,t]}var ot=1500,at=2e4,X=3e4,R=class{#e;#t;#y=\`\${Date.now()} \${Math.random()}\`;#i;#c;#n=!1;#l=0;#r=new Map;#s;#o=new Map;#b=0;#m=0;#u;#d=-1/0;#a=0;#f=()=>{
this.separate(!1),this.#t()};constructor(t,e){this.#e="BroadcastChannel"in globalThis?t:null,this.#t=e}get isGuest(){return this.#s!==
void 0}guests(){for(let[t,{heardAt:e}]of this.#r)performance.now()-e>at&&this.#k(t,!1);return[...this.#r.values()].flatMap(
({watches:t})=>[...t.values()])}opened(t,e,r){this.#e!==null&&(t.user!==this.#c?.user&&(this.close(),this.#i=new BroadcastChannel(
\`devts 1 \${this.#e} \${t.user}\`),this.#i.onmessage=({data:[s,a,c]})=>{(a===""||a===this.#y)&&this.#A(s,c)},this.#w("addEv\\
entListener")),this.#c=t,this.#l=e,this.#n=r&&!this.isGuest,this.#n&&this.#p("",{type:"offer"}))}follow(t,e){if(this.#s===
void 0)return this.#t();let r=new Map([...this.#o].map(([s,a])=>[a,s]));this.#o=new Map(t.map(s=>[r.get(s)??++this.#b,s])),
this.#m=e.until,this.#p(this.#s,{type:"carry",watches:[...this.#o].map(([s,{name:a,key:c,cursor:u}])=>[s,a,c,u])}),this.#u??=
setTimeout(this.#f,ot)}separate(t){for(let e of this.#r.keys())this.#k(e,t);this.#s&&this.#p(this.#s,{type:"part",isRefusal:t}),
clearTimeout(this.#u),this.#s=this.#u=void 0,this.#o.clear(),this.#n=!1}close(){this.#i&&(this.separate(!1),this.#i.close(),
this.#i=this.#c=void 0,this.#w("removeEventListener"))}#w(t){for(let e of["pagehide","freeze"])globalThis[t]?.(e,this.#f,
!0)}#A(t,e){if(e.type==="offer"){if(!this.#n)return;if(t>this.#y)return this.#p(t,{type:"offer"});if(performance.now()<this.#a)
return;this.separate(!1),this.#s=t,this.#t()}else e.type==="carry"?this.#S(t,e.watches):t!==this.#s?e.type==="part"&&this.#r.
delete(t):e.type==="message"?this.#h(e.id,e.message):e.type==="part"?e.isRefusal?this.#g():this.#f():(clearTimeout(this.#u),
this.#u=void 0)}#S(t,e){let r=this.#r.get(t)?.watches,a=this.#l+this.guests().length-(r?.size??0)+e.length>(this.#c?.watches??
0);if(!this.#n||a)return this.#k(t,a);let c=new Map(e.map(([u,d,i,o])=>{let f=r?.get(u)??{name:d,key:i,cursor:o,receive:l=>{
let p=this.#r.get(t)?.watches;p?.get(u)===f&&(this.#p(t,{type:"message",id:u,message:l}),l[0]==="end"&&p.delete(u))}};return[
u,f]}));this.#r.set(t,{heardAt:performance.now(),watches:c}),this.#p(t,{type:"confirm"}),e.some(([u])=>!r?.has(u))&&this.#t()}#h(t,e){
let r=this.#o.get(t);if(r){if(Date.now()>this.#m)return this.#f();if(e[0]==="end"){this.#o.delete(t);let{status:s,code:a}=y(
e[1]);if(s===403||a==="too_many_watches")return this.#g()}v(r,e,!0)}}#g(){let t=performance.now();t-this.#d<2*X&&(this.#a=
t+X),this.#d=t,this.#f()}#k(t,e){this.#r.delete(t),this.#p(t,{type:"part",isRefusal:e})}#p(t,e){this.#i?.postMessage([this.#y,
t,e])}};var ct="document"in globalThis,Y=100,ut=3e5,ft=8e3,lt=5e3,dt=5e3,j=class{#e;#t=new Set;#y=crypto.getRandomValues(new Uint32Array(
2)).join("-");#i;#c;#n=!1;#l=!1;#r=!1;#s;#o=1/0;#b=-1/0;#m=0;#u=0;constructor(t,e=ct){this.#e=t,this.#i=new R(e?t.url().
href:null,()=>this.#d())}add(t,e,r){let s={name:t,key:e,handler:r,cursor:null,failures:0,retryAt:0,receive:(a,c)=>this.#S(
s,a,c)};return this.#t.add(s),this.#h(s,"connecting"),this.#d(),()=>{this.#g(s)&&this.#a(lt)}}#d(){this.#n?this.#l=!0:this.#a(
this.#b+Y-performance.now())}#a(t){let e=performance.now()+t;e>=this.#o||this.#t.size===0||(clearTimeout(this.#s),this.#o=
e,this.#s=setTimeout(()=>this.#w(),Math.max(0,t)))}#f(){clearTimeout(this.#s),this.#o=1/0,this.#c?.abort(),this.#c=void 0,
this.#n=this.#l=!1}async#w(){this.#f();let t=this.#i,e=this.#b=performance.now(),r=Date.now(),s=[...this.#t].filter(({retryAt:h})=>h<=
e);for(let{retryAt:h}of this.#t)h>e&&this.#a(h-e);let a=[...s,...t.guests()];if(a.length===0)return;let c=t.isGuest?"che\\
ck":e<this.#m?"poll":"stream",u=c!=="check"&&!this.#r&&a.some(({cursor:h})=>h),d=a.map(h=>H(h,u)),i=this.#c=new AbortController,
o=\`/watch?client=\${this.#y}&mode=\${c}\`,f={accept:"text/event-stream"},l,p=!1,w;this.#n=c!=="poll",this.#r=!1;let k=(h,S)=>{
h==="open"?(l=ht(S,r),t.opened(l,s.length,c!=="check")):h==="renew"?p=!0:l||t.close(),this.#l&&this.#a(Y),this.#n=this.#l=
!1;let[K,Q,Z]=Array.isArray(S)?S:[],F=a[Number(K)];F&&v(F,[h,Q,Z],l!==void 0),(h==="start"||h==="resume"||p)&&(this.#u=0)},
m=()=>{c!=="stream"||!l&&!this.#n||(this.#m=performance.now()+ut,this.#w())},g=this.#e.send(o,JSON.stringify(d),i.signal,
f);await z(g,i,{message:k,stalled:m}).catch(h=>w=h),this.#c===i&&(this.#n=!1,!p||!l?this.#A(s,this.#e.failure(w),u||a.length>
s.length):c!=="check"?this.#d():(t.follow(s.filter(h=>this.#t.has(h)&&h.retryAt<=e),l),this.#a(e+Math.min(ft,l.duration)-
performance.now())))}#A(t,e,r){let s=r&&[400,413].includes(e.status);if(this.#i.separate(s),s)return this.#r=!0,this.#d();
let a=P(e)?"closed":"connecting";for(let c of t)this.#h(c,a,e);this.#a(E(e,++this.#u))}#S(t,[e,r,s],a){if(!this.#t.has(t))
return;if(e==="end"){let d=L(r)??this.#e.failure(r);if(P(d)&&(a||d.status!==401))return this.#h(t,"closed",d);let i=performance.
now();i-t.retryAt>dt&&(t.failures=0);let o=E(d,++t.failures);return t.retryAt=i+o,this.#a(o),this.#h(t,"connecting",d)}let{
handler:c}=t,u=a?this.#e.decode(r):r;if(e==="event"&&t.name.startsWith(O)){let{length:d}=JSON.stringify([r]);return c.message?.(
u,String(s),d)}if(e==="event")return $(()=>c.event(u));e==="start"&&$(()=>c.start(u)),this.#h(t,"open")}#h(t,e,r){if(!this.#t.
has(t))return;let s=t.status!==e||r&&!t.hasCause;t.hasCause=r!==void 0,s&&(t.status=e,e==="closed"&&this.#g(t),$(()=>t.handler.
status?.(e,r)))}#g(t){return this.#t.delete(t)?(this.#t.size===0&&(this.#f(),this.#i.close()),!0):!1}};function ht(n,t){
let{user:e,duration:r,limit:s,watches:a}=y(n);return{user:String(e),duration:Number(r),until:t+Number(s),watches:Number(
a)}}function $(n){try{n()}catch(t){queueMicrotask(()=>{throw t})}}function V(n,t){let e=new C(n,t),r=new j(e),s=({result:i})=>t.exact?i:i??null;function a(i,o){return q(f=>f==="watch"?l=>r.
add(i,String(o),l):async(...l)=>{for(;l.length>0&&l.at(-1)===void 0;)l.pop();let p=A("objects",i,o,f);return s(await e.call(
{path:p,body:[l]}))})}function c(i,o){let f=A("workflows",i,o);return{async get(){let l=await e.call({path:f});return{...l,
result:l.result??null}},result:l=>d("run",f,l?.signal),async send(l,p,w){return(await u(A("workflows",i,o,l),p,w)).sent}}}
function u(i,o,f){let l={...f,data:o===void 0?N:o};return e.call({path:i,body:[l]})}async function d(i,o,f){for(;;){let l=await e.
call({path:\`\${o}\${o.includes("?")?"&":"?"}wait=5\`,signal:f}),{state:p}=l;if(p==="done")return s(l);if(p==="failed"||p===
"cancelled"){let w=p==="failed"?"has failed":"was cancelled";throw new b(200,p,\`The \${i} \${w}\`)}}}return q(i=>Object.assign(
o=>a(i,o),{async add(o,f){return(await u(A("jobs",i),o,f)).id},async get(o){let f=await e.call({path:A("jobs",i,o)});return{
...f,result:f.result??null}},result:async(o,f)=>await d("job",A("jobs",i,o),f?.signal),async publish(o,f){return(await u(
A("topics",i),o,f)).position},read:o=>J(r,i,o),async start(o,f){return(await u(A("workflows",i),o,f)).id},run:o=>c(i,o),
async emit(o){await e.call({path:A("events",i),body:[o],isUnsafe:!0})}}))}function A(...n){if(n.some(r=>/^\\.{0,2}$/.test(
r??"")))throw new TypeError('A key or an id in a URL cannot be "", "." or ".."');let t=n.map(encodeURIComponent),e=t[2]?.
includes("%2F")?\`?\${B}=\${t[2]}\`:"";return\`/\${t.join("/")}\${e}\`}function q(n){let t={};return new Proxy(t,{get:(e,r)=>typeof r==
"symbol"||/^(then|toJSON|toString|valueOf)$/.test(r)?t[r]:n(r)})}function Ht(n,t={}){return V(n,t)}function Xt(n,t){let e=new Set,r={state:void 0,status:"connecting"},s,a,c=u=>{r={...r,
...u};for(let{call:d}of e)d()};return{getSnapshot:()=>r,subscribe(u){let d={call:u};return e.add(d),e.size===1&&(a=n.watch(
{start:i=>c({state:s=i}),event:i=>c({state:s=t(s,i)}),status:i=>c({status:i})})),()=>{e.delete(d)&&e.size===0&&a?.()}}}}export{Ht as client,Xt as store};
`;
