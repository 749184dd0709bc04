// deno-fmt-ignore-file
// Written by `deno task generate`. Run that again after a change of the sources, or a merge conflict here.

/** The script of the dashboard. */
export const PAGE_SCRIPT: string = `/*! This script includes Preact.

The MIT License (MIT)

Copyright (c) 2015-present Jason Miller

Permission is hereby granted, free of charge, to any person obtaining a copy
of this software and associated documentation files (the "Software"), to deal
in the Software without restriction, including without limitation the rights
to use, copy, modify, merge, publish, distribute, sublicense, and/or sell
copies of the Software, and to permit persons to whom the Software is
furnished to do so, subject to the following conditions:

The above copyright notice and this permission notice shall be included in all
copies or substantial portions of the Software.

THE SOFTWARE IS PROVIDED "AS IS", WITHOUT WARRANTY OF ANY KIND, EXPRESS OR
IMPLIED, INCLUDING BUT NOT LIMITED TO THE WARRANTIES OF MERCHANTABILITY,
FITNESS FOR A PARTICULAR PURPOSE AND NONINFRINGEMENT. IN NO EVENT SHALL THE
AUTHORS OR COPYRIGHT HOLDERS BE LIABLE FOR ANY CLAIM, DAMAGES OR OTHER
LIABILITY, WHETHER IN AN ACTION OF CONTRACT, TORT OR OTHERWISE, ARISING FROM,
OUT OF OR IN CONNECTION WITH THE SOFTWARE OR THE USE OR OTHER DEALINGS IN THE
SOFTWARE.
*/
(()=>{var S,St,Qn,ee,Xe,Oe,Ct,Se,Nt,et,Ze,Pt,ye=Symbol.for("pv"),Re={},$e=[],Xn=/^m(i|n|o|s|text|space)$/,Ot=Array.isArray,Rt=$e.
slice,ue=Object.assign;function le(e){e&&e.parentNode&&e.remove()}function Ce(e,t,n,r,s){var i={type:e,props:t,key:n,ref:r,__k:null,__:null,__b:0,__e:null,__c:null,constructor:ye,__v:s||
++St,__i:-1,__u:0};return!s&&S.vnode&&S.vnode(i),i}function w(e){return e.children}function Ne(e,t){this.props=e,this.context=t,this.__g=0}function ce(e,t){if(t!=null){for(var n;t<
e.__k.length;t++)if((n=e.__k[t])&&n.__e)return n.__e;if(typeof e.type!="function"||e.props.__P)return null}return e.__&&
ce(e.__,e.__i+1)}function Ye(e){(8&e.__g||(e.__g|=8,ee.push(e),Oe++))&&Xe==S.debounceRendering||((Xe=S.debounceRendering)||
queueMicrotask)($t)}function $t(){try{for(var e,t,n,r,s,i,u,l=1;ee.length;)if(S.__k&&S.__k(),ee.length>l&&ee.sort(Ct),e=
ee.shift(),l=ee.length,e&&8&e.__g&&(s=e.__P)&&(r=(t=e.__v).__e,i=[],u=[],(n=ue({constructor:ye},t)).__v=t.__v+1,S.vnode&&
S.vnode(n),tt(s,n,t,e.__n,s.namespaceURI,32&t.__u?[r]:null,i,r||ce(t),32&t.__u,u),n.__v=t.__v,n.__.__k[n.__i]=n,Vt(i,n,u),
t.__=t.__e=null,n.__e!=r))for(;(n=n.__)&&n.__c&&!n.props.__P;)n.__e=null,n.__k.some(function(a){return a&&(n.__e=a.__e)})}finally{
(Oe=ee.length)&&(Xe||queueMicrotask)($t)}}function Tt(e,t,n,r,s,i,u,l,a,c,d){var p,g,f,m,h,_,y,b=r.__k||$e;for(Ot(t)||(t=
[t]),a=Zn(n,t,b,a,_=t.length),p=0;p<_;p++)(f=n.__k[p])!=null&&(g=~f.__i&&b[f.__i]||Re,f.__i=p,y=tt(e,f,g,s,i,u,l,a,c,d),
m=f.__e,(g.ref!=f.ref||8&g.__u)&&(g.ref&&nt(g.ref,null,f,g),f.ref&&d.push(f.ref,f.__c||m,f)),h=h||m,!(4&f.__u)||f.__v&&a&&
a==g.__e&&typeof f.type=="function"?typeof f.type=="function"&&y!==void 0?a=y:m&&(a=m.nextSibling):a=Ft(f,a,e,!g.__v),g.
__&&(g.__=g.__e=null),f.__u&=-21);return n.__e=h,a}function Zn(e,t,n,r,s){var i,u,l,a,c,d,p,g,f,m=n.length,h=m,_=0,y=0,b=e.
__k=Array(s);for(i=0;i<s;i++)(u=t[i])!=null&&typeof u!="boolean"&&typeof u!="function"?(typeof u!="object"||u.constructor===
String?u=b[i]=Ce(null,u):Ot(u)?u=b[i]=Ce(w,{children:u}):u.constructor===ye&&u.__b?u=b[i]=Ce(u.type,u.props,u.key,u.ref,
u.__v):b[i]=u,a=i+_,u.__=e,u.__b=e.__b+1,l=null,~(c=u.__i=Yn(u,n,a,h))&&(h--,(l=n[c])&&(l.__u|=2)),l&&l.__v?(u.__u|=16,c==
a-1?_--:c==a+1?_++:c!=a&&(c>a?_--:_++,y=1)):(~c||(s>m?_--:s<m&&_++),typeof u.type!="function"&&(u.__u|=4))):b[i]=null;if(y){
for(d=[],p=[],i=0;i<s;i++)if((u=b[i])&&16&u.__u){for(_=0,g=d.length;_<g;)d[f=_+g>>1]<u.__i?_=f+1:g=f;d[_]=u.__i,p[i]=_+1}
for(_=d.length;i--;)p[i]&&(p[i]==_?_--:b[i].__u|=4)}if(h)for(i=0;i<m;i++)!(l=n[i])||2&l.__u||(l.__e==r&&(r=ce(l)),rt(l,l));
return r}function Ft(e,t,n,r){var s,i,u,l,a;if(typeof e.type=="function"){if(e.props.__P)return t;if(s=e.__k)for(i=0;i<s.
length;i++)(u=s[i])&&(u.__=e,t=Ft(u,t,n));return t}for(t&&!t.parentNode&&(t=ce(e))&&!t.parentNode&&(t=null),l=e.__e,a=t;a&&
a.nodeType==8;)a=a.nextSibling;for(l!=a&&(!r&&n.moveBefore&&l.parentNode?n.moveBefore(l,t):n.insertBefore(l,t||null)),t=
l;(t=t&&t.nextSibling)&&t.nodeType==8&&!t.data.startsWith("$s"););return t}function Yn(e,t,n,r){var s,i=e.key,u=e.type,l=t[n],a=l&&!(2&l.__u);if(l===null&&i==null||a&&i==l.key&&u==l.type)return n;
if(r>(a?1:0)){for(s=n-1;s>=0;s--)if((l=t[s])&&!(2&l.__u)&&i==l.key&&u==l.type)return s;for(s=n+1;s<t.length;s++)if((l=t[s])&&
!(2&l.__u)&&i==l.key&&u==l.type)return s}return-1}function xt(e,t,n){n==null&&(n=""),t[0]=="-"?e.setProperty(t,n):e[t]=n}
function xe(e,t,n,r,s){var i,u;if(t=="style")if(typeof n=="string")e.style.cssText=n;else{if(typeof r=="string"&&(e.style.
cssText=r=""),r)for(t in r)n&&t in n||xt(e.style,t);if(n)for(t in n)r&&n[t]===r[t]||xt(e.style,t,n[t])}else if(t[0]=="o"&&
t[1]=="n")typeof n!="function"&&(n=null),(e.__e||(e.__e={}))[t]=n,n&&typeof r=="function"||(u=Ze[t]||(Ze[t]=er(t)),(e.__a||
(e.__a={}))[t]=et,i=t!=(t=t.replace(Nt,"$1")),(t=t.slice(2))<"a"&&(t=t.toLowerCase()),n?e.addEventListener(t,u,i):e.removeEventListener(
t,u,i));else{if(s=="http://www.w3.org/2000/svg")t=t.replace(/xlink(H|:h)/,"h").replace(/sName$/,"s");else if(t!="width"&&
t!="height"&&t!="href"&&t!="list"&&t!="form"&&t!="tabIndex"&&t!="download"&&t!="rowSpan"&&t!="colSpan"&&t!="role"&&t!="p\\
opover"&&t in e)try{return void(e[t]=n??"")}catch{}n==null||n===!1&&t[4]!="-"?e.removeAttribute(t):typeof n!="function"&&
e.setAttribute(t,t=="popover"&&n==1?"":n)}}function er(e){return function(t){var n=this.__e;if(n){if(n=n[e],t[Se]==null)
t[Se]=et++;else if(t[Se]<this.__a[e])return;return n(S.event?S.event(t):t)}}}function Mt(e){e&&(e.__c&&(e.__c.__g|=4),e.
__k&&e.__k.some(Mt))}function tt(e,t,n,r,s,i,u,l,a,c){var d,p,g,f,m,h,_,y,b,v,k,j,ge,ie,vt,Y,ae,Z=t.type;if(t.constructor!==
ye)return null;128&n.__u&&(a=32&n.__u,d=n.__c.__z)&&(t.__u|=a,p=i=[],d.nodeType==8?l=Pe(d,i):i.push(d),l=i[0]||l),(d=S.__b)&&
d(t);e:if(typeof Z=="function"){g=u.length;try{if(y=t.props,b=(d=Z.prototype)&&d.render,v=(d=Z.contextType)&&r[d.__c],k=
d?v?v.props.value:d.__:r,(f=n.__c)?(t.__c=f,2&f.__g&&(f.__g|=1)):(b?t.__c=f=new Z(y,k):(t.__c=f=new Ne(y,k),f.constructor=
Z,f.render=nr),v&&v.sub(f),f.state||(f.state={}),f.__n=r,f.__h=[],f.__k=[],f.__g|=8),b&&(f.__s||(f.__s=f.state),Z.getDerivedStateFromProps&&
(f.__s==f.state&&(f.__s=ue({},f.__s)),ue(f.__s,Z.getDerivedStateFromProps(y,f.__s)))),m=f.props,h=f.state,f.__v=t,n.__c){
if(y!==m&&b&&!Z.getDerivedStateFromProps&&f.componentWillReceiveProps&&f.componentWillReceiveProps(y,k),t.__v==n.__v&&!(8&
f.__g)||!(4&f.__g)&&f.shouldComponentUpdate&&f.shouldComponentUpdate(y,f.__s,k)===!1){t.__v!=n.__v&&(f.props=y,f.state=f.
__s,f.__g&=-9),t.__e=n.__e,t.__k=n.__k,t.__k.some(function(I){I&&(I.__=t)}),$e.push.apply(f.__h,f.__k),f.__k=[],f.__h.length&&
u.push(f),l=ce(n);break e}f.componentWillUpdate&&f.componentWillUpdate(y,f.__s,k),b&&f.componentDidUpdate&&f.__h.push(function(){
f.componentDidUpdate(m,h,_)})}else b&&!Z.getDerivedStateFromProps&&f.componentWillMount&&f.componentWillMount(),b&&f.componentDidMount&&
f.__h.push(f.componentDidMount);f.context=k,f.props=y,f.__P=e,f.__g&=-5,j=b?1:25;do f.__g&=-9,S.__r&&S.__r(t),d=f.render(
f.props,f.state=f.__s,f.context);while(8&f.__g&&--j);b&&($e.push.apply(f.__h,f.__k),f.__k=[]),f.state=f.__s,f.getChildContext&&
(r=ue({},r,f.getChildContext())),b&&n.__c&&f.getSnapshotBeforeUpdate&&(_=f.getSnapshotBeforeUpdate(m,h)),ge=d&&d.type===
w&&d.key==null?d.props.children:d,y.__P&&(d=l,s=(e=y.__P).namespaceURI,a=i=null,n.props&&n.props.__P!=e&&(n.__k.some(function(I){
I&&rt(I,I)}),n.__k=null),l=n.__k&&ce(n,0)),l=Tt(e,ge,t,n,r,s,i,u,l,a,c),y.__P&&(t.__e=null,l=d),t.__u&=-161,p&&p.some(le),
f.__h.length&&u.push(f),1&f.__g&&(f.__g&=-4)}catch(I){if(u.length=g,t.__v=null,a||i)if(I&&I.then){if(t.__u|=128|a,i){for(~(Y=
i.indexOf(l||void 0))||(Y=i.length);(ae=i[Y-1])&&ae.nodeType==8;)Y--;for(;Y<i.length;Y++)if(ae=i[Y])if(i[Y]=null,ie){if(ae==
vt)break}else{if(ae.nodeType!=8)break;ae.data.startsWith("$s")&&(vt=Pe(ie=ae))}}if(!ie){for(;l&&l.nodeType==8&&l.nextSibling;)
l=l.nextSibling;ie=l}(d=Pe(ie=t.__c.__z||(t.__c.__z=ie)))?(t.__e=ie,l=d):t.__e=l,l=l&&l.nextSibling}else i&&i.some(le);else
t.__e=n.__e;t.__k||(t.__k=n.__k||[]),t.__k.some(function(kt){kt&&(kt.__=t)}),I&&I.then||Mt(t),(d=n.__c)&&d.__v!=t&&((t.__c=
d).__v=t),S.__e(I,t,n)}}else l=t.__e=tr(n.__e,t,n,r,s,i,u,a,c,e);return(d=S.diffed)&&d(t),l}function Pe(e,t){if(e&&e.nodeType==
8&&e.data.startsWith("$s"))for(var n=1;e=e.nextSibling;){if(e.nodeType==8){if(e.data.startsWith("$s"))n++;else if(e.data.
startsWith("/$s")&&!--n)return e}t&&t.push(e)}}function Vt(e,t,n){for(var r=0;r<n.length;)nt(n[r++],n[r++],n[r++]);S.__c&&
S.__c(t,e),e.some(function(s){try{e=s.__h,s.__h=[],e.some(function(i){i.call(s)})}catch(i){S.__e(i,s.__v)}})}function tr(e,t,n,r,s,i,u,l,a,c){
var d,p,g,f,m,h,_,y,b=n.props||Re,v=t.props,k=t.type;if(k=="svg"?s="http://www.w3.org/2000/svg":k=="math"?s="http://www.\\
w3.org/1998/Math/MathML":s||(s="http://www.w3.org/1999/xhtml"),i){for(d=0;d<i.length;d++)if((m=i[d])&&(k?m.localName==k:
m.nodeType==3)){e=m,i[d]=null;break}}if(!e){if(y=c.ownerDocument||document,!k)return y.createTextNode(v);e=y.createElementNS(
s,k,v.is?v:(m=c.customElementRegistry)&&m!=y.customElementRegistry?{customElementRegistry:m}:void 0),l&&(S.__m&&S.__m(t,
i),l=!1),i=null}if(k){if(c=k=="template"&&e.content||e,i&&(i=k=="textarea"&&v.defaultValue!=null?null:(m=c.firstChild)?m.
nextSibling?Rt.call(c.childNodes):[m]:[]),!l&&i)for(b={},d=0;d<e.attributes.length;d++)b[(m=e.attributes[d]).name]=m.value;
for(d in b)m=b[d],d=="dangerouslySetInnerHTML"?g=m:d=="children"||d in v||d=="value"&&"defaultValue"in v||d=="checked"&&
"defaultChecked"in v||xe(e,d,null,m,s);for(d in v)m=v[d],d=="children"?f=m:d=="dangerouslySetInnerHTML"?p=m:d=="value"?h=
m:d=="checked"?_=m:l&&typeof m!="function"||b[d]===m||xe(e,d,m,b[d],s);p?(l||g&&(p.__html==g.__html||p.__html==e.innerHTML)||
(e.innerHTML=p.__html),t.__k=[]):(g&&(e.textContent=""),(k=="foreignObject"||s=="http://www.w3.org/1998/Math/MathML"&&Xn.
test(k))&&(s="http://www.w3.org/1999/xhtml"),Tt(c,f,t,n,r,s,i,u,i?i[0]:n.__k&&ce(n,0),l,a),i&&i.some(le)),l&&k!="textare\\
a"||(d="value",k=="progress"&&h==null?e.removeAttribute(d):h==null||h===e[d]&&(k!="progress"||h)||xe(e,d,h,b[d],s),d="ch\\
ecked",_!=null&&_!=e[d]&&xe(e,d,_,b[d],s))}else b===v||l&&e.data==v||(e.data=v);return e}function nt(e,t,n,r){try{typeof e==
"function"?t?t.__x=e(t)||1:r&&(r=r.__c||r.__e)&&(t=r.__x)&&(r.__x=null,typeof t=="function"?t():e(null)):e.current=t}catch(s){
S.__e(s,n)}}function rt(e,t,n){var r,s,i,u;if(S.unmount&&S.unmount(e),!(r=e.ref)||r.current&&r.current!=e.__e||nt(r,null,
t,e),r=e.__c){if(r.componentWillUnmount)try{r.componentWillUnmount()}catch(l){S.__e(l,t)}r.__P=r.__n=null}if(r=e.__k)for(u=
0;u<r.length;u++)r[u]&&rt(r[u],t,typeof e.type!="function"||n&&!e.props.__P);n||((r=e.__c)&&(r=r.__z)&&(s=Pe(r,i=[]))&&(r==
e.__e&&i.some(le),le(s),le(r)),le(e.__e)),e.__e=e.__c=e.__=null}function nr(e,t,n){return this.constructor(e,n)}function Lt(e,t){
var n,r,s,i;S.__&&S.__(e,t),t.nodeType==9&&(t=t.documentElement),r=(n=e&&32&e.__u)?null:t.__k,t.__k=Ce(w,{children:[e]}),
tt(t,t.__k,r||Re,Re,t.namespaceURI,r?null:t.firstChild?Rt.call(t.childNodes):null,s=[],r?r.__e:t.firstChild,n,i=[]),Vt(s,
t.__k,i),t.__k.props.children=null}function At(e){function t(n){var r,s;return this.getChildContext||(r=new Set,(s={})[t.__c]=this,this.getChildContext=function(){
return s},this.shouldComponentUpdate=function(i){this.props.value!=i.value&&r.forEach(function(u){u.__g|=4,Ye(u)})},this.
sub=function(i){r.add(i);var u=i.componentWillUnmount;i.componentWillUnmount=function(){r.delete(i),u&&u.call(i)}}),n.children}
return t.__c="__cC"+Pt++,t.__=e,t.Provider=(t.Consumer=function(n,r){return n.children(r)}).contextType=t,t}S={__e:function(e,t,n,r){for(var s,i,u;t=t.__;)if((s=t.__c)&&(t=s.__v)&&!(1&s.__g)){s.__g|=4;try{if((u=(i=s.constructor)&&
i.getDerivedStateFromError)&&s.setState(i.getDerivedStateFromError(e)),s.componentDidCatch&&(s.componentDidCatch(e,r||{}),
u=1),u&&8&s.__g)return void(s.__g|=2)}catch(l){e=l}}throw Oe=0,e}},St=0,Qn=function(e){return e!=null&&e.constructor===ye},
Ne.prototype.setState=function(e,t){var n=this.__s;n&&n!=this.state||(n=this.__s=ue({},this.state)),typeof e=="function"&&
(e=e(ue({},n),this.props)),e&&(ue(n,e),this.__v&&(t&&this.__k.push(t),Ye(this)))},Ne.prototype.forceUpdate=function(e){this.
__v&&(this.__g|=4,e&&this.__h.push(e),Ye(this))},Ne.prototype.render=w,ee=[],Oe=0,Ct=function(e,t){return e.__v.__b-t.__v.
__b},Se=Symbol(),Nt=/(PointerCapture)$|Capture$/i,et=0,Ze={},Pt=0;var qt,A,Et,ot=Object.is,Te=0,Ht=[],Fe=[],T=S,jt=T.__r,It=T.diffed,Dt=T.__c,Wt=T.unmount;function Me(e){var t=qt++;T.__h&&
T.__h(A,t,Te||e),Te=0;var n=A.__H||(A.__H={__:[],__h:[]});return n.__[t]||(n.__[t]={})}function D(e){return Te=1,rr(Qt,e)}
function rr(e,t,n){var r,s=Me(2);return s.t=e,s.__c||(s.__=[n?n(t):Qt(void 0,t),function(i){var u=(s.__N||s.__)[0],l=s.t(
u,i);ot(u,l)||(s.__N=[l,s.__[1]],s.__c.setState({}))}],s.__c=A,A.__f||(A.__f=!0,A.shouldComponentUpdate=(r=A.shouldComponentUpdate,
function(i,u,l){var a=this.__H;if(!a)return!0;var c=!1,d=this.props!=i;if(a.__.some(function(g){g.__N&&(c=!0,ot(g.__[0],
g.__N[0])||(d=!0))}),r){var p=r.call(this,i,u,l);return c?p||d:p}return!c||d}))),s.__}function te(e,t){var n=Me(4);!T.__s&&Gt(n.__H,t)&&(n.__P=!1,n.__=e,n.u=t,A.__h.push(n))}function Kt(e){return Te=5,or(function(){
return{current:e}},[])}function or(e,t){var n=Me(7);return Gt(n.__H,t)&&(n.__=e(),n.__H=t),n.__}function zt(e){var t=A.context[e.__c],n=Me(9);return n.c=e,t?(n.__==null&&(n.__=!0,t.sub(A)),t.props.value):e.__}function Jt(e){for(var t,n=[],r=function(){try{be(t)}catch(s){e?T.__e(s,{__:(t=t.__P)&&t.__v}):(t.__c=function(){throw s},
n.push(t))}};t=Fe.shift();)r();Fe=n}function sr(){var e;do for(Jt(1);e=Ht.shift();){var t=e.__H;if(e.__P&&t)try{t.__h.some(
be),t.__h.some(st),t.__h=[]}catch(n){t.__h=[],T.__e(n,e.__v)}}while(Fe.length)}T.__k=Jt,T.__r=function(e){jt&&jt(e);var t=e.
__c,n=t.__H;n&&(A==t?t.__h=[]:(n.__h.some(be),n.__h.some(st)),n.__h=[],n.__.some(function(r){r.__N&&(r.__=r.__N),r.u=r.__N=
void 0})),A=t,qt=0},T.diffed=function(e){It&&It(e);var t=e.__c;t&&t.__H&&(t.__H.__h.length&&Bt(Ht.push(t)),t.__H.__.some(
function(n){n.u&&(n.__H=n.u)})),A=null},T.__c=function(e,t){t.some(function(n){try{n.__h.some(be),n.__h=n.__h.filter(function(r){
return!r.__||st(r)})}catch(r){n.__h=[function(){throw r}]}}),Dt&&Dt(e,t)},T.unmount=function(e){Wt&&Wt(e);var t,n,r=e.__c;
r&&r.__H&&(r.__H.__.some(function(s){try{if(s.__P&&s.__c){if(n===void 0){for(n=e.__;n&&(!n.__c||!n.__c.__P);)n=n.__;n=n&&
n.__c}s.__P=n,Bt(Fe.push(s))}else be(s)}catch(i){t=i}}),r.__H=void 0,t&&T.__e(t,r.__v))};var Ut=typeof requestAnimationFrame==
"function";function ir(e){var t=function(){clearTimeout(n),Ut&&cancelAnimationFrame(r),setTimeout(e)},n=setTimeout(t,35),
r=Ut&&requestAnimationFrame(t)}function Bt(e){e!=1&&Et==T.requestAnimationFrame||((Et=T.requestAnimationFrame)||ir)(sr)}
function be(e){var t=e.__c;typeof t=="function"&&(e.__c=void 0,t())}function st(e){e.__c=e.__()}function Gt(e,t){return!e||
e.length!=t.length||t.some(function(n,r){return!ot(n,e[r])})}function Qt(e,t){return typeof t=="function"?t(e):t}var Ve=["workflows","queues","topics","objects"];function C(e,t="",n="",{state:r="",filter:s="",after:i=""}={}){let u=[e,
t,n].filter(Boolean).map(a=>encodeURIComponent(a.replace(/\\p{Cs}/gu,"\\uFFFD"))),l=String(new URLSearchParams(Object.entries(
{state:r,filter:s,after:i}).filter(([,a])=>a)));return\`#/\${u.join("/")}\${l&&"?"}\${l}\`}function ne(e,t){return C(e.page,e.
name,e.id,{...e,after:"",...t})}function re(e){return C("search","","",{filter:e})}function Xt(e){let[t="",...n]=e.split(
"?"),[,r="",s="",i=""]=t.split("/").map(ar),u=l=>new URLSearchParams(n.join("?")).get(l)??"";return{page:r,name:s,id:i,state:u(
"state"),filter:u("filter"),after:u("after")}}function ar(e){try{return decodeURIComponent(e)}catch{return e}}function O(e){let t=e>0&&e<10?1:0;return e.toLocaleString("en",{maximumFractionDigits:t})}function M(e,t){return\`\${O(e)}\\
 \${t}\${e===1?"":"s"}\`}function H(e){return e<1024?\`\${e} B\`:e<1048576?\`\${O(e/1024)} KB\`:e<2**30?\`\${O(e/1048576)} MB\`:\`\${O(
e/2**30)} GB\`}function R(e){let t=Math.floor(e/1e3);return t<60?\`\${t} s\`:t<3600?\`\${Math.floor(t/60)} min\`:t<86400?\`\${Math.
floor(t/3600)} h\`:\`\${Math.floor(t/86400)} d\`}function de(e){return e.charAt(0).toUpperCase()+e.slice(1)}function E(e,t){
return e.reduce((n,r)=>n+(t(r)??0),0)}var it=[["handlerErrors","handler error","handler errors"],["handlersStuck","stuck handler","stuck handlers"],["dropped",
"event dropped","events dropped"],["missed","event missed","events missed"],["overflowed","event overflowed","events ove\\
rflowed"],["deliveriesFailed","failed delivery","failed deliveries"],["invalid","invalid event","invalid events"],["refu\\
sed","refused connection","refused connections"]],Zt={handlerErrors:"errors",handlersStuck:"errors",dropped:"loss",missed:"\\
loss",deliveriesFailed:"errors"};function Yt({nodes:e}){return e.flatMap(({id:t,view:n})=>(n?.damage??[]).map(r=>({isSevere:!0,
parts:["On ",{node:t},\`, \${r}\`]})))}function en({nodes:e}){let t=new Map;for(let{id:n,view:r}of e)for(let s of r?.lost??
[]){let i=t.get(s.id)??{from:[],why:s.why};i.from.push(n),t.set(s.id,i)}return[...t].flatMap(([n,{from:r,why:s}])=>{let[
i=""]=r,u=\`: \${s.replace("cannot be dialled: Cannot connect to ","")}\`,l={isSevere:!0,symptom:"link",node:n};if(r.length>
1){let d=\`\${r.length} nodes have no connection to \`;return[{...l,parts:[d,{node:n},u]}]}let a=t.get(i)?.from.join()===n;
return a&&i<n?[]:[{...l,parts:[...a?[{node:n}," and ",{node:i}," have no connection"]:[{node:i}," has no connection to ",
{node:n}],u]}]})}function tn({nodes:e,links:t}){let n=new Map;for(let r of t){let[,s,i]=r;i==="open"||i==="closing"||n.set(
s,[...n.get(s)??[],r])}return[...n].map(([r,s])=>{let i=s.reduce((c,[,,,d])=>c+d,0),u=s.some(([,,c])=>c==="dropping"),l=u?
", and further events are dropped":"",a=s.length===1?"1 node":\`\${s.length} nodes\`;return{isSevere:u,symptom:"link",node:e[r]?.
id??"",parts:[{node:e[r]?.id??""},\` receives too slowly: \${H(i)} queued on \${a}\${l}\`]}})}var Le=class{#e=[];add({nodes:t},n){
let r=this.#e,s=new Map(t.flatMap(({id:i,view:u})=>u?[[i,u.counters]]:[]));for(r.push({at:n,counters:s});(r[0]?.at??n)<n-
6e4;)r.shift();return new Map(t.flatMap(({id:i,view:u})=>{if(!u)return[];let l=u.counters,a=r.find(d=>d.counters.has(i))?.
counters.get(i)??l,c=it.flatMap(([d])=>{if(u.hasOnlyBuiltIn&&Zt[d]==="loss")return[];let p=(l[d]??0)-(a[d]??0);return p>
0?[[d,p]]:[]});return c.length===0?[]:[[i,new Map(c)]]}))}};function nn(e){return it.flatMap(([t])=>{let n=[...e].map(([
c,d])=>[c,d.get(t)??0]).filter(([,c])=>c>0).sort(([,c],[,d])=>d-c),[r]=n;if(r===void 0)return[];let s=n.reduce((c,[,d])=>c+
d,0),i=n.length-1,[u]=at(c=>c===t?s:0),l=[{node:r[0]},i===0?"":\` and \${i} more \${i===1?"node":"nodes"}\`,\` in the last mi\\
nute: \${u}\`],a=Zt[t];return[{isSevere:!1,parts:l,...a&&{symptom:a}}]})}function at(e){return it.flatMap(([t,n,r])=>{let s=e(
t);return s<=0?[]:[\`\${O(s)} \${s===1?n:r}\`]})}function rn({nodes:e},t){let n=new Map;for(let{id:r,view:s}of e)for(let{name:i,sent:u,handlers:l,similar:a}of s?.events??
[]){let c=n.get(i)??{name:i,sent:0,rate:0,handlers:0,from:[],similar:a};c.sent+=u,c.handlers=Math.max(c.handlers,l),c.rate+=
t.of(["event",r,i],u,s?.uptime)??0,c.from.push(r),n.set(i,c)}return[...n.values()].sort((r,s)=>+(r.handlers>0)-+(s.handlers>
0)||s.rate-r.rate||s.sent-r.sent)}function on(e){return e.filter(({handlers:t})=>t===0).slice(0,10).map(({name:t,sent:n,
from:r,similar:s})=>({isSevere:!1,parts:["No node handles the event ",{name:t},\`, which was sent \${O(n)} times by \`,{node:r[0]??
""},...s===""?[". Is the name misspelled?"]:[". Is it a misspelling of ",{name:s},"?"]]}))}function sn({nodes:e},t){let n=e.
flatMap(({view:r})=>r?.states??[]);return Array.from(new Set(n.map(({name:r})=>r)),r=>{let s=n.filter(a=>a.name===r),i=new Set(
s.map(({hash:a})=>a)).size,{differed:u=0}=t.find(a=>a.name===r)??{},l=s.filter(({isStale:a})=>a).length;return{name:r,nodes:s.
length,versions:i,stale:l,differed:i===1?0:u+1}})}function an(e){return e.filter(({differed:t})=>t>3).map(({name:t,versions:n})=>({
isSevere:!1,parts:["The replicated state ",{name:t},\` has \${n} different versions\`]}))}function ln({nodes:e}){let t=new Map;
for(let{id:n,view:r}of e)for(let s of r?.warnings??[]){let i=s.message.replace(/:\\d+/g,":"),u=t.get(i),l=u!==void 0&&u.age<
s.age?u:{...s,id:n};t.set(i,{...l,ids:new Set([...u?.ids??[],n]),count:(u?.count??0)+1})}return[...t.values()].sort((n,r)=>n.
age-r.age)}function fe(e){return/^cli-[0-9a-f]{8}$/.test(e)}var un=/^[0-9a-f]{32}$/;function we(e){return fe(e)?"the command line":un.test(e)?e.slice(0,8):e}function lr(e){let t=e.
some(({role:n})=>n==="web");return new Map(e.map(({id:n,role:r})=>[n,r==="worker"&&!t?"server":r]))}function cn(e){let t=lr(
e),n=new Map;for(let s of e.filter(({id:i})=>un.test(i))){let i=t.get(s.id)||"node",u=s.host||s.address,l=u===""?\`\${i} \${we(
s.id)}\`:u.split(/[^a-z]/).includes(i)?u:\`\${i}@\${u}\`;n.set(l,[...n.get(l)??[],s])}let r=new Map;for(let[s,i]of n){let u=i.
filter(({goneFor:l})=>l===null);for(let l of i){let a=(l.goneFor===null?u:i).filter(p=>p!==l),d=l.pid>0&&a.every(({pid:p})=>p!==
l.pid)?\`[\${l.pid}]\`:\`[\${l.id.slice(0,6)}]\`;r.set(l.id,a.length>0?s+d:s)}}return r}var dn=1500,lt=location.origin+location.pathname.replace(/\\/?$/,"/"),ut=At(null);function N(){let e=zt(ut);if(!e)throw new Error(
"The cluster has not answered yet");return e}var pe=class extends Error{constructor(n,r){super(r!==""&&!r.includes("</")?
r.trim():\`status \${n}\`);this.status=n}status};function ve(e){return e instanceof Error?e.message:String(e)}async function me(e,t){
let n=await fetch(lt+e,t),r=await n.text();if(n.ok)return r;throw new pe(n.status,r)}function F(e,t,n=!1){let{changes:r}=N(),
s=\`\${e}?\${new URLSearchParams(Object.entries(t).filter(([,c])=>c))}\`,[i,u]=D({url:s}),[l,a]=D(0);return te(()=>{let c=new AbortController,
{signal:d}=c;async function p(){let f=performance.now();try{u({url:s,data:JSON.parse(await me(s,{signal:d}))})}catch(m){
if(d.aborted)return;let h=m instanceof pe&&m.status===404;u(_=>({..._.url===s&&!h&&_,url:s,error:ve(m)}))}n&&setTimeout(
g,Math.max(dn,5*(performance.now()-f)))}function g(){d.aborted||(document.hidden?setTimeout(g,dn):p())}return p(),()=>c.
abort()},[s,r,l]),{...i.url===s&&i,reload:()=>a(l+1)}}function Ae({figures:e},t){return D(t.find(n=>e[n]))[0]}var ur=Symbol.for("pv"),cr=0;function o(e,t,n,r,s,i){t||(t={});var u,l,a=t;if("ref"in a&&typeof e!="function")for(l in a={},t)l=="ref"?u=t[l]:a[l]=t[l];
var c={type:e,props:a,key:n,ref:u,__k:null,__:null,__b:0,__e:null,__c:null,constructor:ur,__v:--cr,__i:-1,__u:0};return(s||
i)&&(c.__source=s,c.__self=i),S.vnode&&S.vnode(c),c}var dr=/("?)\\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\\b\\1/g,Ee=70;function W({id:e}){let t=N().names.get(e);return o("a",{class:"\\
id",href:\`\${lt}explain/\${encodeURIComponent(e)}\`,title:t?\`\${t}
\${e}\`:e,children:t??we(e)})}function U({parts:e}){let{names:t}=N();function n(s){return typeof s=="string"?r(s):"node"in
s?o(W,{id:s.node}):o("b",{children:s.href?o("a",{href:s.href,children:s.name}):s.name})}function r(s){let i=[],u=0;for(let{
0:l,2:a="",index:c}of s.matchAll(dr))!t.has(a)&&!fe(a)||(i.push(s.slice(u,c),o(W,{id:a})),u=c+l.length);return[...i,s.slice(
u)]}return o("span",{children:e.map(n)})}function J({state:e}){return o("span",{class:\`badge is-\${e.replace(/\\W.*/s,"")}\`,
children:e})}function L({at:e}){if(!e)return null;let t=new Date(e);return o("time",{title:t.toJSON(),children:t.toLocaleString(
void 0,{dateStyle:"medium",timeStyle:"medium"})})}function ke({text:e}){return o("pre",{tabIndex:e.length>Ee?0:void 0,children:fr(
e)})}function G({text:e}){return e.length<=Ee?e?o("code",{children:e}):null:o("details",{children:[o("summary",{children:o(
"code",{children:[e.slice(0,Ee/2),"\\u2026"]})}),o(ke,{text:e})]})}function V({text:e}){let[t=""]=e.slice(0,4*Ee).split(\`\\

\`),n=o(U,{parts:[t]});return t===e?e?o("span",{class:"bad",children:n}):null:o("details",{children:[o("summary",{class:"\\
bad",children:n}),o("pre",{children:e})]})}function oe({labels:e}){return o("span",{class:"labels",children:e.map(([t,n])=>o(
"a",{href:re(\`\${t}=\${n}\`),children:[o("small",{children:t})," ",n]},t))})}function fr(e){try{return JSON.stringify(JSON.
parse(e),null,2)}catch{return e}}function Q({route:{page:e,name:t,id:n},state:r,children:s}){return o("div",{class:"title",children:[o("nav",{"aria-label":"\\
Path",children:[o("a",{href:"#/",children:de(e)}),n&&o("a",{href:C(e,t),children:t})]}),o("h1",{children:n||t}),r&&o(J,{
state:r}),o("span",{class:"actions",children:s})]})}function x({title:e,note:t,id:n,children:r}){return o("section",{children:[
o("h2",{children:[e," ",o("small",{children:t})]}),o("div",{id:n,children:r})]})}function B({facts:e,isLarge:t}){return o(
"dl",{id:"facts",class:t?"large":"",children:Object.entries(e).filter(([,n])=>!fn(n)).map(([n,r])=>o("div",{children:[o(
"dt",{children:n}),o("dd",{children:pn(r)})]},n))})}function P({items:e,columns:t,empty:n}){if(e.length===0)return o("p",
{class:"soft",children:n});let r=Object.entries(t).map(([s,i])=>{let u=e.map(i),l=u.every(a=>a===null||typeof a=="number");
return{head:s,cells:u,look:l?"number":s?"":"buttons"}}).filter(({cells:s})=>!s.every(fn));return o("table",{class:"items",
children:[o("thead",{children:o("tr",{children:r.map(({head:s,look:i})=>o("th",{class:i,children:s},s))})}),o("tbody",{children:e.
map((s,i)=>o("tr",{children:r.map(({head:u,cells:l,look:a})=>o("td",{class:a,"data-head":u,children:pn(l[i])},u))},i))})]})}
function X({of:{data:e,error:t}}){return t?o("p",{class:"notice is-failed",role:"alert",children:o(U,{parts:[t]})}):e?null:
o("p",{class:"soft loading",children:"Loading\\u2026"})}function K({route:e,of:t,...n}){let{data:r,reload:s}=t;return o(w,
{children:[o(X,{of:t}),r?.note&&o("p",{class:"notice is-blocked",children:r.note}),r&&o(P,{items:r.items,...n}),o(ct,{route:e,
next:r?.next??null,children:o("button",{type:"button",onClick:s,children:"Refresh"})})]})}function ct({route:e,next:t,children:n}){
return o("nav",{class:"pager","aria-label":"Pages",children:[n,e.after&&o("a",{href:ne(e,{}),children:"First page"}),t!==
null&&o("a",{href:ne(e,{after:t}),children:"Next page"})]})}function je({route:e,states:t}){return o("nav",{class:"tabs",
"aria-label":"States",children:t.map(n=>o("a",{href:ne(e,{state:n}),"aria-current":n===e.state,children:n},n))})}function _e({
id:e,label:t,text:n,to:r}){return o("form",{role:"search",onSubmit:s=>{s.preventDefault(),location.hash=r(s.currentTarget.
querySelector("input")?.value.trim()??"")},children:o("input",{id:e,type:"search",defaultValue:n,placeholder:t,"aria-lab\\
el":t,autocomplete:"off",autocapitalize:"off",spellcheck:!1},n)})}function q(){return o("p",{class:"notice",children:["S\\
earch, data and actions need a credential:"," ",o("code",{children:"inspect(node, { credential })"})]})}function fn(e){return e===
""||e===!1||e===void 0}function pn(e){return typeof e=="number"?O(e):e===null?"\\u2013":e||null}var mn=24,pr={suspect:"does not answer",stranger:"not a member"};function Ie(){let{cluster:e,events:t,states:n,traffic:r}=N(),
{nodes:s,links:i}=e,u=ln(e).slice(0,50),l=r.flatMap(({sent:a})=>a??[]);return o(w,{children:[o(B,{isLarge:!0,facts:{nodes:s.
filter(({member:a})=>a==="alive"||a==="self").length,connections:new Set(i.map(([a,c])=>[a,c].sort().join())).size,"even\\
ts/s":l.length>0?E(l,Number):null,"in send queues":H(E(i,a=>a[3]))}}),o(x,{id:"nodes",title:"Nodes",children:o(mr,{})}),
o("div",{class:"columns",children:[s.length>1&&o(_r,{...e}),t.length>0&&o(x,{id:"events",title:"Events",children:o(P,{items:t.
slice(0,100),columns:{name:({name:a})=>a,"events/s":({rate:a})=>a,total:({sent:a})=>a,"handled by":({handlers:a})=>a>0?M(
a,"node"):o("span",{class:"bad",children:"no node"})}})}),n.length>0&&o(x,{id:"states",title:"Replicated state",children:o(
P,{items:n,columns:{name:({name:a})=>a,nodes:({nodes:a})=>a,entries:({versions:a})=>a===1?"in sync":\`\${a} versions\`,"":({
stale:a})=>a>0&&\`\${a} fetching\`}})})]}),u.length>0&&o(x,{id:"warnings",title:"Last warnings",children:o(P,{items:u,columns:{
ago:({age:a})=>o("time",{children:R(a)}),node:({id:a,ids:c})=>o("span",{children:[o(W,{id:a})," ",o("small",{children:c.
size>1&&\`and \${c.size-1} more\`})]}),message:({level:a,message:c,count:d})=>o("span",{class:a==="error"?"lines bad":"line\\
s",children:[o(U,{parts:[c]})," ",o("small",{children:d>1&&\`\${d} times\`})]})}})})]})}function mr(){let{cluster:{self:e,nodes:t,
links:n},traffic:r,troubles:s}=N(),i=t.find(({id:a})=>a===e)?.view?.lost??[],u=t.map(()=>0);for(let[,a,,c]of n)u[a]=(u[a]??
0)+c;let l=t.map((a,c)=>{let d=a.member==="failed"||a.member==="suspect",p=d||a.isSilent?2:Number(s.has(a.id));return{...a,
...r[c],queued:u[c]??0,isLost:d,rank:p}});return o(P,{items:l.sort((a,c)=>c.rank-a.rank),columns:{node:({id:a})=>o("span",
{children:[o(W,{id:a})," ",o("small",{children:a===e&&"this node"})]}),state:({isLost:a,member:c,view:d})=>o(J,{state:a||
!d?pr[c]??c:d.state}),up:({view:a})=>a&&R(a.uptime),"sent/s":({sent:a})=>a,"received/s":({received:a})=>a,handlers:({view:a})=>a&&
a.running,"send queue":({queued:a})=>H(a),"since start"({id:a,member:c,isSilent:d,view:p}){return p?at(g=>p.counters[g]??
0).join(" \\xB7 "):d?o("span",{class:"bad",children:"does not answer in time"}):c!=="alive"?"":i.some(g=>g.id===a)?"unrea\\
chable from this node":"does not use inspect()"}}})}function _r({nodes:e,links:t}){let n=new Map(t.map(a=>[a[0]*e.length+
a[1],a])),r=new Set([...e.flatMap(({id:a,view:c})=>c?.lost.flatMap(d=>[d.id,a])??[]),...t.flatMap(([a,c,d])=>d==="open"?
[]:[e[c]?.id,e[a]?.id])]),s=[...new Set([...r,...e.map(({id:a})=>a)])].slice(0,mn),i=[...e.entries()].filter(([,{id:a,member:c}])=>c!==
"failed"&&s.includes(a));function u(a,c){let d=e[a]?.view,p=d?.lost.find(({id:y})=>y===e[c]?.id),g=n.get(d?a*e.length+c:
c*e.length+a);if(p)return o("td",{class:"is-failed",title:p.why,children:"lost"},c);if(!g)return o("td",{title:a===c?"":
"no connection"},c);let[,,f,m,h]=g;return o("td",{class:\`is-\${f==="open"?"done":f==="dropping"?"failed":"blocked"}\`,title:\`\${f}\\
, \${H(m)} queued\`,children:f==="open"&&h>=0?\`\${O(h)} ms\`:f},c)}let l=e.length>mn?\`; \${i.length} of \${e.length} nodes\`:"";
return o(x,{id:"links",title:"Connections",note:\`rows send, columns receive\${l}\`,children:o("table",{children:[o("thead",
{children:o("tr",{children:[o("th",{}),i.map(([a],c)=>o("th",{children:c+1},a))]})}),o("tbody",{children:i.map(([a,{id:c}],d)=>o(
"tr",{children:[o("th",{scope:"row",children:[d+1," ",o(W,{id:c})]}),i.map(([p])=>u(a,p))]},c))})]})})}function De(e,t){return e?t?"":"no answer":"no server"}var _n=["failed","blocked","overdue","dead letters","stuck items"];function hn(e,t){let{nodes:n,queues:r=[],topics:s=[],
workflows:i=[]}=e,u=n.flatMap(({id:m,view:h})=>h?.objects.map(_=>({..._,id:m}))??[]),l=n.flatMap(({id:m,view:h})=>h?.totals.
map(_=>({..._,id:m,at:h.uptime}))??[]),a=(m,h)=>m.filter(_=>_.name===h),c=(m,h)=>{let _=a(l,m);return _.length>0?E(_,y=>y[h]):
null},d=(m,h)=>{let _=a(l,m).flatMap(y=>t.of([h,y.id,m],y[h]??0,y.at)??[]);return _.length>0?E(_,Number):null},p=(m,h,_,y)=>{
let b=a(u,h),v=c(h,"unlabelledPartitions"),k=v?\`relabelling, \${v} of \${b[0]?.partitions} partitions left\`:"";return{kind:m,
name:h,href:C(m,h),note:_||k,figures:y,reports:b}},g=[...i.map(({name:m,hasServer:h,health:_})=>p("workflows",m,De(h,_),
{"runs/s":d(m,"doneRuns"),overdue:_?.overdue,blocked:_?.blocked,failed:_?.failed,"done since start":c(m,"doneRuns")})),...r.
map(({name:m,counts:h,stats:_,outbox:y})=>p("queues",m,_?.paused?"paused":De(!y?.isOrphaned,h),{"jobs/s":h&&t.of(["queue",
m],h.ended??0),ready:h&&Math.max(0,(h.waiting??0)-(_?.delayed??0)),running:h?.running,failed:h?.failed,done:h?.done})),...s.
map(({name:m,hasServer:h,stats:_})=>p("topics",m,De(h,_),{"messages/s":_&&t.of(["topic",m],_.end),lag:_&&Math.max(0,..._.
consumers.map(({lag:y})=>y)),"dead letters":_&&E(_.consumers,({failed:y})=>y),published:_?.end}))],f=[...new Set(u.map(({
name:m})=>m))].filter(m=>a(g,m).length===0);return[...g,...f.sort().map(m=>p("objects",m,"",{"calls/s":d(m,"calls"),"wai\\
ting calls":E(a(u,m),h=>h.waiting),"stuck items":E(a(u,m),h=>h.stuck),"in memory":E(a(u,m),h=>h.objects)}))]}var We={"jobs retry":{label:"Retry",args:"QUEUE JOB",about:"retries a failed job"},"jobs retry-all":{label:"Retry all",args:"\\
QUEUE",about:"retries all failed jobs, in the order in which they were added"},"jobs remove":{label:"Remove",args:"QUEUE\\
 JOB",about:"deletes a job in any state",isFinal:!0},"jobs pause":{label:"Pause",args:"QUEUE",about:"stops starting jobs\\
 on all nodes"},"jobs resume":{label:"Resume",args:"QUEUE",about:"continues a paused queue"},"topics retry":{label:"Retr\\
y",args:"TOPIC CONSUMER [POSITION]",about:"retries one dead letter, or all"},"topics discard":{label:"Discard",args:"TOP\\
IC CONSUMER POSITION|all",about:"deletes one dead letter, or all",isFinal:!0},"workflows retry":{label:"Retry",args:"WOR\\
KFLOW RUN",about:"continues a failed run, or tries a blocked one again"},"workflows cancel":{label:"Cancel run",args:"WO\\
RKFLOW RUN",about:"cancels a run, whose code can then clean up",isFinal:!0},"workflows remove":{label:"Remove",args:"WOR\\
KFLOW RUN",about:"deletes a run in any state",isFinal:!0},"workflows send":{label:"Send message",args:"WORKFLOW RUN NAME\\
 [DATA]",about:"sends a message to a run"},"stuck retry":{label:"Retry",args:"[ID]",about:"sends one stuck item again no\\
w, or all"},"stuck discard":{label:"Discard",args:"ID",about:"deletes a stuck item, so that those behind it can follow",
isFinal:!0}},hr="a retry of its parent repeats all its work, including its calls and the SQL of \`once\`";function gn({parent:e,
state:t,handling:n}){return e&&t==="failed"&&n!=="handled"?\`Without this child run, \${hr}.\`:""}function yn(e){return We[e].args.split(" ").map(t=>({name:t.replace(/[^A-Z]/g,"").toLowerCase(),isOptional:t.startsWith(
"[")}))}function $({label:e,...t}){let{cluster:n,propose:r}=N();return n.canRetry?o("button",{type:"button",onClick:()=>r(t),children:e??
We[t.action].label}):null}function bn({proposal:e,onClose:t,onOutcome:n}){let{action:r,args:s,suggested:i=[],note:u}=e,{
label:l,about:a,isFinal:c}=We[r],d=yn(r),p=Kt(null),[g,f]=D(!1),[m,h]=D(""),[_,y]=D(!1);te(()=>p.current?.showModal(),[]);
async function b(v){v.preventDefault();let k=Array.from(p.current?.querySelectorAll("input")??[],({value:j})=>j);f(!0),h(
"");try{let j=await gr({action:r,args:[...s,...k]},_);p.current?.close(),n({text:j,state:"done"})}catch(j){let ge=ve(j);
if(!p.current?.open)return n({text:ge,state:"failed"});h(ge),y(j instanceof pe&&j.status===428),f(!1)}}return o("dialog",
{ref:p,"aria-labelledby":"question",onClose:t,children:o("form",{onSubmit:b,children:[o("h2",{id:"question",children:[l,
"?"]}),o("p",{children:["This ",a,". ",u," ",o("b",{children:c&&"It cannot be undone."})]}),o("dl",{children:s.map((v,k)=>o(
"div",{children:[o("dt",{children:d[k]?.name}),o("dd",{children:v})]},k))}),d.slice(s.length).map(({name:v,isOptional:k},j)=>o(
"label",{children:[v==="data"?"data, as JSON":v,o("input",{required:!k,defaultValue:i[j],autocapitalize:"off"})]},v)),g&&
o("p",{role:"status",children:"The action is running. It continues if you close this dialog."}),m&&o("p",{class:"bad",role:"\\
alert",children:m}),o("p",{class:"actions",children:[o("button",{type:"button",onClick:()=>p.current?.close(),children:g?
"Close":"Back"}),o("button",{type:"submit",disabled:g,class:c||_?"is-failed":"is-running",onClick:v=>_&&v.detail>1&&v.preventDefault(),
children:_?\`\${l} anyway\`:l})]})]})})}async function gr(e,t){try{return await me("ui.action",{method:"POST",headers:{"x-d\\
evts":"action"},body:JSON.stringify({...e,isForced:t})})}catch(n){let r=n instanceof pe&&n.status===403&&yr(e,t);if(!r)throw n;
return await me(r,{method:"POST",headers:{"x-devts":"retry"}}),"Retried."}}function yr({action:e,args:t},n){let[r,s,i]=t.
map(encodeURIComponent);return e==="jobs retry"?\`retry/\${r}/\${s}\`:e==="workflows retry"?\`retry-run?workflow=\${r}&id=\${s}\\
&check=\${!n}\`:e==="topics retry"&&i==="all"&&\`retry-messages?topic=\${r}&consumer=\${s}\`}function wn(e){let t=[...new Set(e)].sort((p,g)=>p-g),n=t.slice(1).map((p,g)=>p-(t[g]??0)),[r,s]=[0,1/0];for(let p of n.
toSorted((g,f)=>g-f)){if(p>=1e4&&p>4*r){s=p;break}r+=p}let i=n.filter(p=>p>=s).length,u=1-Math.min(.6,i*.14),l=i>0?1-u*Math.
min(1,r/100):0,a=new Map,c=0;return{stretches:n.map((p,g)=>{let[f=0,m]=[t[g],p>=s],h=m?l/i:(1-l)*p/r,_={from:f,length:p,
left:c,width:h,isFolded:m};return a.set(f+p,c+=h),_}),placeOf:p=>a.get(p)??0}}function z(e){if(e<1e3)return\`\${Math.max(0,
Math.round(e))} ms\`;if(e<59950)return\`\${Number((e/1e3).toFixed(1))} s\`;let[t,n,r,s]=e<3599500?["min","s",1e3,60]:e<8637e4?
["h","min",6e4,60]:["d","h",36e5,24],i=Math.round(e/r),u=i%s>0?\` \${i%s} \${n}\`:"";return\`\${Math.floor(i/s)} \${t}\${u}\`}var Ue=8,dt=15e3,br={queue:["Queue ","ready job"],outbox:["Outbox of ","row"],consumer:["Consumer ","message"],alarms:["\\
Objects ","overdue alarm"],overdue:["Workflow ","overdue run"],blocked:["Workflow ","blocked run"]};function vn(){let{outages:e}=N();
return e.length===0?null:o("div",{id:"outages",children:e.map(({kind:t,isSevere:n,title:r,details:s,results:i})=>o("div",
{class:\`notice is-\${n?"failed":"blocked"}\`,children:[o("h2",{children:o(U,{parts:r})}),o(U,{parts:s}),i.length>0&&o("det\\
ails",{children:[o("summary",{children:M(i.length,"consequence")}),o(ft,{problems:i})]})]},t))})}function ft({problems:e,
id:t}){let n=e.map(({isSevere:r,parts:s},i)=>o("li",{class:r?"is-failed":"is-blocked",children:o(U,{parts:s})},i));return o(
kn,{id:t,look:"problems",items:n})}function Be({backlogs:e}){if(e.length===0)return null;let t=Math.max(...e.map(({past:s})=>s[0]?.[0]??
0)),n=Math.max(2,Math.ceil(t/6e4)),r=e.map((s,i)=>o(wr,{finding:s,minutes:n},i));return o(x,{title:"Backlogs",note:\`last\\
 \${n} minutes\`,children:o(kn,{id:"trends",look:"trends",items:r})})}function kn({id:e,look:t,items:n}){return o(w,{children:[
o("ul",{id:e,class:t,children:n.slice(0,Ue)}),n.length>Ue&&o("details",{children:[o("summary",{children:[n.length-Ue," m\\
ore"]}),o("ul",{class:t,children:n.slice(Ue)})]})]})}function wr({finding:e,minutes:t}){let{kind:n,name:r,consumer:s,count:i,
wait:u,state:l,change:a,within:c}=e,[d,p]=br[n],g=N().features.find(_=>_.name===r)??{name:r},f=s?[{name:s,href:C("topics",
r,s)}," of "]:[],m=z(Math.round(c/5e3)*5e3),h=[a!==0&&\`\${a>0?"+":"\\u2212"}\${O(Math.abs(a))} in \${m}\`,u&&\`oldest \${R(u)}\`];
return o("li",{class:\`is-\${l}\`,children:[o(J,{state:l}),o(U,{parts:[d,...f,g]}),o("span",{children:[o("b",{children:M(i,
p)})," ",o("small",{children:h.filter(Boolean).join(", ")})]}),o(vr,{points:[...e.past,[0,i]],minutes:t})]})}function vr({
points:e,minutes:t}){let n=Math.max(...e.map(([,i])=>i)),r=t*6e4/dt,s=Array.from({length:r},(i,u)=>{let l=(r-1-u)*dt,a=e.
findLast(([c])=>c>=l&&c<l+3*dt);return a?o("i",{style:{height:\`\${100*a[1]/n}%\`},title:\`\${O(a[1])}, \${R(a[0])} ago\`},u):o(
"i",{class:"unknown"},u)});return o("span",{class:"chart",role:"img","aria-label":\`Up to \${O(n)} in \${t} minutes\`,children:s})}var kr={object:"objects",run:"workflows",job:"queues"},pt={item:({kind:e,feature:t,key:n})=>o("a",{href:C(kr[e],t,n),children:n}),
kind:({kind:e,feature:t})=>o("span",{children:[e," of ",o("b",{children:t})]}),state:({state:e})=>e&&o(J,{state:e}),labels:({
labels:e})=>e.length>0&&o(oe,{labels:e})};function mt({feature:e,head:t}){let n=e.figures[t]??null;return n?_n.includes(
t)?o("b",{class:"bad",children:O(n)}):o("span",{children:O(n)}):o("span",{class:"soft",children:n??"\\u2013"})}function se({
route:e,feature:t,more:n,children:r}){let{backlogs:s,isOpen:i}=N(),u=Object.keys(t.figures).map(l=>[l,o(mt,{feature:t,head:l},
l)]);return o(w,{children:[o(Q,{route:e,state:t.note,children:r}),o(B,{isLarge:!0,facts:{...Object.fromEntries(u),...n}}),
o(Be,{backlogs:s.filter(({name:l})=>l===t.name)}),i&&t.reports.some(({stuck:l})=>l)&&o(xr,{route:e})]})}function xr({route:{
page:e,name:t}}){let n=F("ui.stuck",{name:t});return o(x,{title:"Stuck items",note:"published, but not taken by their ta\\
rgets",children:[o(X,{of:n}),o(P,{items:n.data??[],columns:{from:({key:r})=>e==="objects"?o("a",{href:C(e,t,r),children:r}):
r,to:({target:r})=>r,error:({error:r})=>o(V,{text:r}),"":({id:r})=>o(_t,{id:r})}})]})}function _t({id:e}){return o("span",
{class:"actions",children:[o($,{action:"stuck retry",args:[e]}),o($,{action:"stuck discard",args:[e]})]})}function qe({route:e,
item:t}){let{failedRun:n,handling:r}=t,s=e.page==="queues";if(r==="handled")return null;if(n){let u=\`The run below has f\\
ailed with this \${s?"job":"child"}, and retries it.\`;return o($,{action:"workflows retry",args:[n.workflow,n.id],note:u})}
let i=r?"Its run is still working, and repeats it unless it goes on without it.":"";return o($,{action:s?"jobs retry":"w\\
orkflows retry",args:[e.name,e.id],note:i})}function He({workflow:e,id:t,step:n}){return o("span",{children:[o("a",{href:C(
"workflows",e,t),children:[e," / ",t]})," ",o("small",{children:["step ",n]})]})}function Ke({values:e}){return o("div",
{class:"columns",children:Object.entries(e).map(([t,n])=>n?o(x,{title:t,children:o(ke,{text:n})},t):null)})}function he({
route:{name:e,id:t}}){let n=F("ui.matches",{filter:t}),{items:r=[],note:s}=n.data??{},i=r.filter(({feature:u,key:l})=>u!==
e||l!==t);return i.length===0&&!s&&!n.error?null:o(x,{id:"related",title:"Related",note:"the same id, or a label with it",
children:[o(X,{of:n}),s&&o("p",{class:"notice",children:s}),o(P,{items:i,columns:pt})]})}var Sr=5;function xn({route:e,feature:t}){let{isOpen:n}=N(),r=t.reports.flatMap(s=>s.largest).sort((s,i)=>i[1]-s[1]).slice(
0,5);return o(w,{children:[o(se,{route:e,feature:t}),n?o(Cr,{route:e}):o(q,{}),o("div",{class:"columns",children:[o(x,{id:"\\
owners",title:"Owners",children:o(P,{items:t.reports.filter(({owned:s})=>s>0),empty:"No inspected node owns a partition.",
columns:{node:({id:s})=>o(W,{id:s}),partitions:({owned:s})=>s,"in memory":({objects:s})=>s}})}),o(x,{id:"largest",title:"\\
Largest in memory",children:o(P,{items:r,empty:"No object is in memory.",columns:{key:([s])=>n?o("a",{href:C("objects",e.
name,s),children:s}):s,size:([,s])=>H(s)}})})]})]})}function Cr({route:e}){return o("section",{id:"keys",children:[o("di\\
v",{class:"filters",children:[o("h2",{children:"Keys"}),o(_e,{id:"filter",label:"Start of a key, or label=value",text:e.
filter,to:t=>ne(e,{filter:t})})]}),o(K,{route:e,of:F("ui.objects",e),empty:"No object was found.",columns:{key:({key:t})=>o(
"a",{href:C("objects",e.name,t),children:t}),labels:({labels:t})=>t.length>0&&o(oe,{labels:t})}})]})}function Sn({route:e}){
let t=F("ui.object",e,!0),n=t.data,{log:r=[],outbox:s=[]}=n?.details??{};return o(w,{children:[o(Q,{route:e}),o(X,{of:t}),
n&&o(w,{children:[o(B,{facts:{labels:n.labels.length>0&&o(oe,{labels:n.labels}),alarm:n.alarm?o(L,{at:n.alarm}):"none"}}),
s.length>0&&o(Nr,{items:s}),o(he,{route:e}),o("div",{class:"columns",children:[o(x,{id:"rows",title:"Rows",children:[o(P,
{items:n.rows,empty:"This object has no rows.",columns:{row:([i])=>i,version:([,,i])=>i,value:([,i])=>n.rows.length>Sr?o(
G,{text:i}):o(ke,{text:i})}}),o(ct,{route:e,next:n.next})]}),r.length>0&&o(x,{id:"log",title:"End of the log",children:o(
P,{items:r,columns:{position:([i])=>\`#\${i}\`,entry:([,i])=>o(G,{text:i})}})})]}),!n.details&&o("p",{class:"notice",children:"\\
The log and the outbox cannot be read while the cluster is frozen."})]})]})}function Nr({items:e}){let{features:t}=N();function n({
feature:r,key:s}){let i=t.find(({name:c})=>c===r)??t.find(({name:c})=>r.startsWith(\`\${c}/\`));if(!i)return r;let{kind:u,name:l}=i,
a=u==="objects"?s:u==="workflows"?s.slice(s.indexOf("/")+1):"";return o("a",{href:C(u,l,a),children:[l,a&&\` / \${a}\`]})}return o(
x,{id:"outbox",title:"Outbox",note:"the first items that have not arrived yet",children:o(P,{items:e,columns:{to:n,method:({
method:r})=>r,state:({error:r})=>r?o(V,{text:r}):"waiting","":({id:r,error:s})=>s&&o(_t,{id:r})}})})}var Pr={workflows:"Runs that the present servers have finished",queues:"Finished jobs that are still stored"};function Cn(){
let{outages:e,others:t,backlogs:n,features:r,isChecking:s}=N();return o(w,{children:[e.length+t.length+n.length===0&&o("\\
div",{id:"problems",class:\`notice is-\${s?"running":"done"}\`,children:o("b",{children:s?"Checking for problems\\u2026":"No\\
 problems."})}),t.length>0&&o(x,{title:"Problems",note:s?"checking for more\\u2026":"",children:o(ft,{id:"problems",problems:t})}),
o(Be,{backlogs:n}),o("div",{class:"columns features",children:Ve.map(i=>o(Or,{kind:i,features:r.filter(u=>u.kind===i)},i))}),
r.length===0&&o(Ie,{})]})}function Or({kind:e,features:t}){if(!t[0])return null;let n=Object.keys(t[0].figures);return o(
"section",{id:e,children:o("table",{children:[o("thead",{children:o("tr",{children:[o("th",{children:o("h2",{children:de(
e)})}),n.map(r=>o("th",{class:"number",title:r.startsWith("done")?Pr[e]:void 0,children:r},r))]})}),o("tbody",{children:t.
map(r=>o("tr",{children:[o("td",{children:[o("a",{href:r.href,children:r.name})," ",r.note&&o(J,{state:r.note})]}),n.map(
s=>o("td",{class:"number",children:o(mt,{feature:r,head:s})},s))]},r.name))})]})})}var Rr=["failed","ready","running","delayed","done","cancelled"];function Nn({route:e,feature:t}){let{name:n,figures:r}=t,
{cluster:s,isOpen:i}=N(),{stats:u,outbox:l,failed:a=[]}=s.queues?.find(p=>p.name===n)??{},c=Ae(t,["failed","ready"])??"d\\
one",d={delayed:u?.delayed,"oldest wait":u&&r.ready?R(u.oldestWait):"","in the outbox":l?.count};return o(w,{children:[o(
se,{route:e,feature:t,more:d,children:[a.length>0&&o($,{action:"jobs retry-all",args:[n],note:"Runs that have failed wit\\
h them need their own retry."}),o($,{action:u?.paused?"jobs resume":"jobs pause",args:[n]})]}),i?o($r,{route:{...e,state:e.
state||c}}):o(w,{children:[o(x,{id:"failed",title:"Newest failed jobs",children:o(P,{items:a,empty:"No job has failed.",
columns:{job:({id:p})=>p,error:({error:p})=>o(V,{text:p})}})}),o(q,{})]})]})}function $r({route:e}){return o("section",{
id:"jobs",children:[o(je,{route:e,states:Rr}),o(K,{route:e,of:F("ui.jobs",e),empty:\`There are no \${e.state} jobs.\`,columns:{
job:({id:t})=>o("a",{class:"id",href:C("queues",e.name,t),children:t}),group:({group:t})=>t,added:({added:t})=>o(L,{at:t}),
run:({parent:t})=>t&&o("a",{href:C("workflows",t.workflow,t.id),children:t.id}),attempts:({attempts:t})=>t,data:({data:t})=>t&&
o(G,{text:t}),result:({result:t})=>t&&o(G,{text:t}),error:({error:t})=>t&&o(V,{text:t}),handled:({handling:t})=>t==="han\\
dled"&&"by its run"}})]})}function Pn({route:e}){let t=F("ui.job",e,!0),n=t.data;return o(w,{children:[o(Q,{route:e,state:n?.
cancelled?"cancelled":n?.state,children:[n?.state==="failed"&&o(qe,{route:e,item:n}),n&&o($,{action:"jobs remove",args:[
e.name,e.id]})]}),o(X,{of:t}),n&&o(w,{children:[o(B,{facts:{"awaited by":n.parent&&o(He,{...n.parent}),failure:n.handling===
"handled"&&"handled by the run",key:n.key&&o("a",{href:re(n.key),children:n.key}),group:n.group,attempts:n.attempts,priority:n.
priority||"",added:o(L,{at:n.added}),due:n.state==="waiting"&&n.due>0&&o(L,{at:n.due}),started:n.started>0&&o(L,{at:n.started}),
ended:n.ended>0&&o(L,{at:n.ended}),worker:n.node&&o(W,{id:n.node})}}),n.error&&o(x,{title:"Last error",children:o(V,{text:n.
error})}),n.failures.length>(n.cancelled?0:1)&&o(x,{id:"failures",title:"Last failed attempts",children:o(P,{items:n.failures.
toReversed(),columns:{attempt:([r])=>\`#\${r}\`,ended:([,r])=>o(L,{at:r}),error:([,,r])=>o(V,{text:r})}})}),o(Ke,{values:{Data:n.
data,Progress:n.progress,Result:n.result}}),!n.parent&&o(he,{route:e})]})]})}function On({route:e}){let t=F("ui.matches",e),n=N().features.filter(({name:r})=>r.includes(e.filter));return o(w,{children:[
o("h1",{children:["Results for \\u201C",e.filter,"\\u201D"]}),n.length>0&&o(x,{title:"Features",children:o("span",{class:"\\
labels",children:n.map(({name:r,href:s})=>o("a",{href:s,children:r},r))})}),o("section",{id:"matches",children:o(K,{route:e,
of:t,columns:pt,empty:"No object, run or job was found. Enter a whole key or id, the value of a label, or name=value."})})]})}var Rn={position:({position:e})=>\`#\${e}\`,time:({time:e})=>o(L,{at:e}),key:({key:e})=>e&&o("a",{href:re(e),children:e}),data:({
data:e})=>o(G,{text:e})},$n={lag:({lag:e})=>e,"oldest wait":({lag:e,oldestWait:t})=>e>0?R(t):null,retrying:({retrying:e})=>e,
"dead letters":({failed:e})=>e};function Tn({name:e}){return N().cluster.topics?.find(t=>t.name===e)?.stats??void 0}function Fn({
route:e,feature:t}){let{isOpen:n}=N(),r=Tn(e),s={retained:r&&r.end-r.start,size:r&&\`\${H(r.bytes)} of \${H(r.maxBytes)}\`,"\\
kept for":r&&Number.isFinite(r.maxAge)&&R(r.maxAge)};return o(w,{children:[o(se,{route:e,feature:t,more:s}),r&&o(x,{id:"\\
consumers",title:"Consumers",children:o(P,{items:r.consumers,empty:"The topic has no consumers.",columns:{consumer:({name:i})=>o(
"a",{href:C("topics",e.name,i),children:i}),...$n,"last error":({error:i})=>i&&o(V,{text:i}),"":({name:i,failed:u})=>n&&
u>0&&o("a",{href:C("topics",e.name,i),children:"Show dead letters"})}})}),n?o(Tr,{route:e}):o(q,{})]})}function Tr({route:e}){
return o(x,{title:"Messages",note:"newest first",children:o(K,{route:e,of:F("ui.messages",e),columns:Rn,empty:"No messag\\
es are retained here."})})}function Mn({route:e}){let t=Tn(e)?.consumers.find(({name:s})=>s===e.id),n=Object.entries($n).
map(([s,i])=>[s,t&&i(t)]),r=[e.name,e.id,"all"];return o(w,{children:[o(Q,{route:e,children:t&&t.failed>0&&o(w,{children:[
o($,{action:"topics retry",args:r,label:"Retry all"}),o($,{action:"topics discard",args:r,label:"Discard all"})]})}),o(B,
{isLarge:!0,facts:Object.fromEntries(n)}),t?.error&&o(x,{title:"Last error",children:o(V,{text:t.error})}),N().isOpen?o(
Fr,{route:e}):o(q,{})]})}function Fr({route:e}){return o(x,{title:"Dead letters",note:"oldest first",children:o(K,{route:e,
of:F("ui.letters",e),empty:"There are no dead letters.",columns:{...Rn,attempts:({attempts:t})=>t,error:({error:t})=>o(V,
{text:t}),"":({position:t})=>o("span",{class:"actions",children:[o($,{action:"topics retry",args:[e.name,e.id,\`\${t}\`]}),
o($,{action:"topics discard",args:[e.name,e.id,\`\${t}\`]})]})}})})}var Mr=.12,Vr={job:"queues",run:"workflows",method:"objects"};function Vn({run:e}){if(e.steps.length===0)return o("p",{class:"\\
soft",children:"No step has begun."});let{stretches:t,placeOf:n}=wn([e.started,...e.steps.flatMap(s=>[s.started,gt(e,s)])]),
r=t.filter(({isFolded:s})=>s);return o("ol",{class:"timeline",children:[o("li",{class:"axis","aria-hidden":"true",children:[
o("span",{}),o("span",{class:"track",children:Ar(t).map(s=>o("i",{class:s.isFolded?"fold":"span",style:ht(s),title:z(s.length)+
(s.isFolded?", not to scale":""),children:s.width>=Mr&&z(s.length)},s.from))})]}),e.steps.map(s=>{let{name:i,kind:u,state:l,
started:a,child:c,result:d,error:p}=s,g=n(a),f=n(gt(e,s))-g;return o("li",{children:[o("span",{children:[o("b",{children:i}),
" ",o("small",{children:u!=="do"&&u})]}),o("span",{class:"track",children:[r.map(m=>o("i",{class:"fold",style:ht(m)},m.from)),
o("i",{class:\`bar is-\${Lr(s)}\`,style:ht({left:g,width:f}),title:\`Began \${new Date(a).toLocaleString()}\`})]}),o("div",{children:[
c&&o("a",{class:"child",href:C(Vr[c.kind],c.name,c.id),children:c.kind==="method"?\`\${c.method}() of \${c.name} / \${c.id}\`:
\`\${c.kind} of \${c.name}\`}),o("span",{class:l==="failed"?"bad":"soft",children:o(U,{parts:[Er(e,s)]})}),!s.isTimedOut&&o(
G,{text:d}),p&&(p.stack||l!=="failed")&&o("details",{children:[o("summary",{class:"soft",children:"Last error"}),o("pre",
{children:p.stack||p.message})]})]})]},\`\${u} \${i}\`)})]})}function gt(e,{ended:t}){return t??e.ended??e.now}function ht({
left:e,width:t}){return{left:\`\${100*e}%\`,width:\`\${100*t}%\`}}function Lr({kind:e,state:t}){return e==="do"?t==="waiting"?
"retried":t:t==="done"&&e!=="call"?"waited":t}function Ar(e){let t=[];for(let n of e){let r=t.at(-1);if(!r||r.isFolded||
n.isFolded)t.push(n);else{let s=r.length+n.length;t.splice(-1,1,{...r,length:s,width:r.width+n.width})}}return t}function Er(e,t){
let{kind:n,state:r,attempts:s,due:i,error:u,isTimedOut:l}=t,a=z(gt(e,t)-t.started),c=i===null?"":i>=e.now?\`in \${z(i-e.now)}\`:
\`\${z(e.now-i)} ago\`;if(t.isRefused)return"refused by the cancel, as it is not shielded";if(r==="cancelled")return\`cancel\\
led after \${a}\`;if(n==="patched")return"took the new branch";if(n==="sleep")return c?\`ends \${c}\`:a;if(n==="waitFor")return r===
"waiting"?c?\`times out \${c}\`:\`waits for \${a}\`:\`\${l?"timed out":"received"} after \${a}\`;if(n==="call"&&r==="waiting")return c?
\`times out \${c}\`:\`waits for \${a}\`;let d=u?\`: \${u.message}\`:"",p=s>1?\`\${s} attempts\`:"";return r==="failed"?\`failed\${p&&\`\\
 after \${p}\`}\${d}\`:r==="done"?p?\`\${a}, \${p}\`:a:r==="running"?\`\${p?\`attempt \${s}, \`:""}runs for \${a}\`:c?\`attempt \${s+1} \${c}\${d}\`:
"interrupted"}var Ln=["failed","blocked","overdue"];function An({route:e,feature:t}){let{isOpen:n}=N(),r=Ae(t,Ln)??"running",s={...e,state:e.
state||r},{data:i,...u}=F(n?"ui.runs":"runs",{...s,workflow:s.name}),l=i&&"runs"in i?{items:i.runs,next:null,note:i.hasMore?
"There are more runs.":""}:i,a=c=>C("workflows",s.name,c);return o(w,{children:[o(se,{route:s,feature:t}),o("section",{id:"\\
runs",children:[o("div",{class:"filters",children:[o(je,{route:s,states:[...Ln,"running","done","cancelled"]}),o(_e,{id:"\\
filter",label:n?"Id of a run, or label=value":"Id of a run",text:s.filter,to:c=>!c||n&&c.includes("=")?ne(s,{filter:c}):
a(c)})]}),o(K,{route:s,of:{...u,data:l},empty:\`There are no \${s.filter&&"such "}\${s.state} runs.\`,columns:{run:({id:c})=>o(
"a",{href:a(c),children:c}),started:({started:c})=>o(L,{at:c}),took:({started:c,ended:d})=>d!==null&&z(d-c),due:({due:c})=>c!==
null&&o(L,{at:c}),labels:({labels:c=[]})=>c.length>0&&o(oe,{labels:c}),error:({error:c})=>c!==null&&o(V,{text:c.message}),
handled:({handling:c})=>c==="handled"&&"by its parent","refused steps":({refused:c})=>c??!1}})]}),!n&&o(q,{})]})}function En({
route:e}){let{isOpen:t}=N(),n=F(t?"ui.run":"run",{...e,workflow:e.name},!0),r=n.data,{labels:s=[],error:i}=r??{};return o(
w,{children:[o(Q,{route:e,state:r?.state,children:r&&o(jr,{route:e,run:r})}),o(X,{of:n}),r&&o(w,{children:[o(B,{facts:{parent:r.
parent&&o(He,{...r.parent}),failure:r.handling==="handled"&&"handled by the parent",started:o(L,{at:r.started}),[r.ended===
null?"open for":"took"]:z((r.ended??r.now)-r.started),labels:s.length>0&&o(oe,{labels:s})}}),i&&o(x,{title:"Error",children:o(
V,{text:[i.message,i.stack].filter(Boolean).join(\`

\`)})}),o(x,{id:"timeline",title:"Steps",note:r.omitted>0?\`"devts workflows show" has \${M(r.omitted,"more step")}\`:"",children:o(
Vn,{run:r})}),o(Ke,{values:{Input:r.input,Progress:r.progress,Result:r.result}}),t?o(he,{route:e},r.state):o(q,{})]})]})}
function jr({route:e,run:t}){let n=[e.name,e.id],r=t.steps.find(({kind:s,state:i})=>s==="waitFor"&&i==="waiting");return o(
w,{children:[(t.state==="failed"||t.state==="blocked"||!!t.refused)&&o(qe,{route:e,item:t}),t.ended===null&&o($,{action:"\\
workflows send",args:n,suggested:[r?.name.replace(/#\\d+$/,"")??""]}),(t.ended===null||t.state==="failed")&&t.handling!==
"handled"&&o($,{action:"workflows cancel",args:n}),o($,{action:"workflows remove",args:n,note:gn(t)})]})}var Ir={workflows:[An,En],queues:[Nn,Pn],topics:[Fn,Mn],objects:[xn,Sn]};function jn({status:e,error:t,route:n}){let{cluster:r,
outages:s,others:i}=e,u=r.canRetry===!0||r.isReadOnly===!0,[l,a]=D(null),[c,d]=D(null),[p,g]=D(0),f=JSON.stringify([n.page,
n.name,n.id]),m=n.page==="search"?n.filter:"",h=s.length+i.length;te(()=>{document.title=[m,n.id,n.name,r.cluster,"devts"].
filter(Boolean).join(" \\u2013 "),d(null),a(null),document.querySelector("main")?.focus({preventScroll:!0})},[f,m]),te(()=>{
l&&d(null)},[l]),te(()=>{scrollTo(0,0)},[f,n.after]);function _(y){d(y),g(b=>b+1)}return o(ut.Provider,{value:{...e,isOpen:u,
changes:p,propose:a},children:[o("header",{children:[o("b",{children:r.cluster}),o("nav",{class:"tabs","aria-label":"Mai\\
n",children:[o("a",{href:"#/","aria-current":n.page!=="nodes",children:["Application"," ",h>0&&o("span",{class:"badge is\\
-failed",title:"Problems",children:h})]}),o("a",{href:"#/nodes","aria-current":n.page==="nodes",children:"Nodes"})]}),u&&
o(_e,{id:"search",label:"Search a key, an id or a label",text:m,to:y=>y?re(y):"#/"})]}),o("main",{tabIndex:-1,children:[
t&&o("p",{id:"status",class:"notice is-failed",role:"alert",children:t}),o(vn,{}),o(Dr,{route:n},f)]}),o("footer",{children:[
"Seen from ",o(W,{id:r.self}),r.isReadOnly&&". Read-only: for actions, pass allowActions: true to inspect()."]}),o("p",{
id:"result",role:"status",children:c&&o("span",{class:\`notice is-\${c.state}\`,children:c.text})}),l&&o(bn,{proposal:l,onClose:()=>a(
null),onOutcome:_})]})}function Dr({route:e}){let{features:t,isOpen:n}=N(),{page:r,name:s,id:i}=e;if(r==="nodes")return o(
Ie,{});if(r==="search")return n?o(On,{route:e}):o(q,{});let u=Ve.find(d=>d===r);if(!u||!s)return o(Cn,{});let[l,a]=Ir[u];
if(i)return o(a,{route:e});let c=t.find(d=>d.kind===u&&d.name===s)??{kind:u,name:s,href:"",note:"no figures",figures:{},
reports:[]};return o(l,{route:e,feature:c})}function In(e,t){let n=e.nodes.every(({member:r,view:s})=>s||r==="failed");return[...Br(e),...n?t.flatMap(Wr):[],...t.filter(
({reports:r})=>r.length>0).flatMap(Ur)]}function Wr({kind:e,name:t,href:n,reports:r}){let s=E(r,l=>l.waiting),i=r.some(({
owned:l,ownerless:a})=>l+a>0);if(e!=="objects"||s===0||i)return[];let u=\` has no owner, and \${M(s,"waiting call")}\`;return[
{isSevere:!0,symptom:"unavailable",parts:[{name:t,href:n},u]}]}function Ur({name:e,href:t,reports:n}){let r=[],s=Math.max(
...n.map(a=>a.partitions)),i=(a,c,...d)=>{if(c===0)return;let p=s>1?\`, \${c} of \${s} partitions\`:"";r.push({isSevere:a!==
"replicas",...a&&{symptom:a,transient:\`\${a} \${e}\`},parts:[{name:e,href:t},\`\${p}: \`,...d]})},u=n.reduce((a,c)=>c.ownerless>
a.ownerless?c:a);i("unavailable",u.ownerless,"no owner answers ",{node:u.id},", so calls wait");for(let{id:a,blocked:c}of n)
i("unavailable",c,{node:a}," does not reach a majority of the replicas, so calls wait");n.some(({isFrozen:a})=>a)&&i(void 0,
s,"frozen by a move or an unfinished restore, so calls are refused"),i("replicas",E(n,a=>a.underReplicated),"fewer repli\\
cas than configured");let l=E(n,a=>a.stuck);if(l>0){let a=\`: \${M(l,"published item")} \${l===1?"does":"do"} not arrive\`;r.
push({isSevere:!0,symptom:"delay",parts:[{name:e,href:t},a]})}return r}function Br({nodes:e}){let t=Math.max(1,...e.map(
({view:u})=>u?.missingVoters??0)),[n,...r]=e.filter(({view:u})=>u?.missingVoters===t);if(n===void 0)return[];let i=\`\${r.
length>0?\` and \${M(r.length,"more node")}\`:""} cannot reach \${M(t,"voter")}, so the cluster tolerates fewer failures\`;return[
{isSevere:!1,symptom:"replicas",parts:[{node:n.id},i]}]}var qr=9e4,Hr=5e3,Kr=15e3,yt=3;function Wn(e){let t=e.slice(0,yt).map(n=>({node:n}));return e.length>yt&&t.push(\`\${e.length-
yt} more\`),t.flatMap((n,r)=>r===0?[n]:[r===t.length-1?" and ":", ",n])}function zr({nodes:e,known:t=[]}){let n=e.flatMap(
({id:l,view:a})=>a?.isDatabaseDown?[{id:l,...a}]:[]);if(n.length===0)return null;let r=e.some(({view:l})=>l&&!l.isDatabaseDown&&
["web","worker"].includes(l.profile.role)),s=Math.max(...n.map(({outageTime:l})=>l)),i=n.find(l=>l.databaseError)?.databaseError,
u=t.filter(({goneFor:l})=>(l??0)>s+Hr);return{kind:"database",isSevere:!0,title:[...r||n.length===1?[...Wn(n.map(({id:l})=>l)),
" cannot use the database"]:["No server can use the database"],s>0?\`, for \${R(s)} now\`:""],details:[i??"The last warning\\
s have the cause."],explains:({symptom:l,node:a})=>l!==void 0&&!u.some(({id:c})=>c===a)}}function Jr({nodes:e,known:t=[]}){
let n=new Map(t.map(({id:a,role:c})=>[a,c])),r=Un(e),s=e.filter(({id:a})=>!r.includes(a));if(!(s.some(({id:a})=>n.get(a)===
"web")&&s.every(({id:a,view:c})=>n.get(a)==="web"||n.get(a)==="server"&&c?.objects.every(d=>!d.owned))))return null;let[
u]=t.flatMap(({id:a,role:c,goneFor:d})=>c==="worker"&&d!==null?[{id:a,goneFor:d}]:[]).sort((a,c)=>a.goneFor-c.goneFor),l=u&&
r.includes(u.id)?"failed":"left";return{kind:"workers",isSevere:!0,title:["No worker is running"],details:[...u?["The la\\
st one, ",{node:u.id},\`, \${l} \${R(u.goneFor)} ago. \`]:[],"Web nodes own no keys, so calls, jobs, messages and runs wait.\\
 Start a server without callOnly."],explains:({symptom:a,node:c})=>a==="link"?r.some(d=>d===c&&n.get(d)!=="web"):a!==void 0}}
function Un(e){let t=e.flatMap(({view:n})=>n??[]);return e.filter(({id:n,member:r,view:s})=>s===null&&(r==="failed"||r===
"suspect"||t.length>0&&t.every(({lost:i})=>i.some(u=>u.id===n)))).map(({id:n})=>n)}function Dn(e,t){let n=e.find(r=>r.id===
t)?.address;return e.find(r=>n&&r.address===n&&r.id!==t&&r.goneFor===null)}function Gr(e,t,n){let r=new Set(n.map(u=>Dn(
t,u)?.id)),s=n.filter(u=>!Dn(t,u)).map(u=>({id:u,...t.find(l=>l.id===u)})).sort((u,l)=>(l.goneFor??0)-(u.goneFor??0)),i=[
...e.flatMap(({id:u,view:l})=>l?{id:u,role:t.find(a=>a.id===u)?.role,age:l.uptime,goneFor:-1}:[]),...s.map(u=>({...u,age:u.
joinedFor??1/0}))].sort((u,l)=>l.age-u.age);return s.filter(({role:u,goneFor:l})=>{if(typeof l!="number")return!0;let a=i.
find(c=>!r.has(c.id)&&c.age<l+Kr&&(c.goneFor??0)<l&&(!u||!c.role||c.role===u));return r.add(a?.id),!a}).map(({id:u})=>u)}
function Qr({nodes:e,known:t=[]},n,r){if(n.length===0)return null;let s=Gr(e,t,n),i=s.length>0?s:n,u=i.map(_=>t.find(y=>y.
id===_)?.goneFor),l=Math.min(...u.map(_=>_??0)),a=e.every(({id:_,member:y})=>y==="failed"||!n.includes(_)),c=_=>r.some(({
symptom:y})=>y===_),d=l<qr,p=!c("replicas")&&s.length===0,g=c("unavailable")&&(d&&s.length>0||c("replicas")),f=e.flatMap(
({view:_})=>_?.lost??[]).find(({id:_})=>s.includes(_))?.why,m=a?\` failed\${l>0?\` \${R(l)} ago\`:""}\`:\` \${i.length===1?"does":
"do"} not answer\`,h=g?"Calls wait.":a&&!c("unavailable")?"The other nodes continue.":"";return{kind:"nodes",isSevere:g||
!a,isRepaired:p,isOver:a&&!d&&!c("replicas"),title:[...Wn(i),m],details:[f?\`\${f.replace("cannot be dialled: ","")}. \`:"",
h],explains:({symptom:_,node:y=""})=>_==="link"?n.includes(y):_==="replicas"||_==="loss"&&d&&!p||_!==void 0&&g}}function Bn(e,t){
let n=zr(e)??Jr(e),r=Un(e.nodes).filter(l=>!n?.explains({isSevere:!0,parts:[],symptom:"link",node:l})),s=Qr(e,r,t.filter(
l=>!n?.explains(l))),i=t,u=[];for(let l of[n,s].filter(a=>a!==null)){let a=i.filter(l.explains);if(i=i.filter(c=>!a.includes(
c)),!l.isRepaired)if(l.isOver){let c=[...l.title,": ",...l.details];i=[...i,{isSevere:!1,parts:c}]}else u.push({...l,results:a})}
return{outages:u,others:i}}var ze=class{#e=new Map;#t=new Map;#n=0;next(t){[this.#e,this.#t,this.#n]=[this.#t,new Map,t]}of(t,n,r=this.#n){let s=JSON.
stringify(t),i=this.#e.get(s)??[],u=i.at(-1),a=u&&(n<u[1]||r<u[0])?[]:i.filter(d=>d===u||r-d[0]<=1e4);this.#t.set(s,[...a,
[r,n]]);let[c]=a;return c&&r>c[0]?(n-c[1])*1e3/(r-c[0]):null}};function qn(e,t){let{compare:n}=new Intl.Collator("en",{numeric:!0}),r=e.nodes.map(({view:l,...a})=>({...a,view:l&&{...l,
lost:l.lost.filter(({id:c})=>!fe(c))}})),s=r.filter(({id:l,view:a})=>!fe(l)||l===e.self&&r.some(c=>c.member==="alive"&&a?.
lost.some(d=>d.id===c.id))).sort((l,a)=>n(t(l.id),t(a.id))),i=r.map(l=>s.indexOf(l)),u=e.links.flatMap(([l,a,...c])=>{let[
d=-1,p=-1]=[i[l],i[a]];return d<0||p<0?[]:[[d,p,...c]]});return{...e,nodes:s,links:u}}var Hn=["growing","stuck","shrinking","paused"];function Xr(e,t){let n=e.filter(([i])=>i<=13e4&&i>=1e4),r=n.findLast(([i])=>i>=
3e4)??n[0];if(r&&r[1]>t)return n.reduce((i,u)=>u[1]>=i[1]?u:i);if(n.findLast(([i])=>i>=5e4)?.[1]!==t)return n.findLast(([
,i])=>i<=t/20)??n[0]}function Zr(e,t){let{count:n,wait:r,past:s}=e;if(n===null)return[];let[i,u]=Xr(s,n)??[0,n],l=n-u;if(r!==
null&&r<(l>0?15e3:6e4))return[];let a=t?"paused":l>0?"growing":l<0?"shrinking":"stuck";return[{...e,count:n,state:a,change:l,
within:i}]}function Kn({trends:e=[],queues:t=[]}){let n=({kind:r,name:s})=>r==="queue"&&t.some(i=>i.name===s&&i.stats?.paused);
return e.flatMap(r=>Zr(r,n(r))).sort((r,s)=>Hn.indexOf(r.state)-Hn.indexOf(s.state))}var Yr=6e5;function zn({nodes:e,queues:t=[],topics:n=[],workflows:r=[],unused:s=[]}){let i=[...t.map(({outbox:l})=>l?.problem),
...n.map(({outboxProblem:l})=>l),...r.map(({outbox:l})=>l)],u=e.flatMap(({view:l})=>l?.oldSnapshot??[]).slice(0,1);return[
...i.flatMap(l=>l?[{isSevere:!0,symptom:"delay",parts:[de(l)]}]:[]),...[...s,...u].map(l=>({isSevere:!1,parts:[de(l)]})),
...r.flatMap(no),...t.flatMap(eo),...n.flatMap(to)]}function bt(e,t){let n=[\`The \${e} \`,{name:t,href:C(\`\${e}s\`,t)}," doe\\
s not answer"];return[{isSevere:!0,symptom:"unavailable",transient:\`silent \${t}\`,parts:n}]}function eo({name:e,counts:t,
outbox:n}){if(n?.isOrphaned)return[];if(t===null)return bt("queue",e);let r=t.failed??0,s=C("queues",e,"",{state:"failed"}),
i=["The queue ",{name:e,href:s},\` has \${M(r,"failed job")}\`];return r>0?[{isSevere:!1,parts:i,transient:\`failed \${e}\`}]:
[]}function to({name:e,hasServer:t,stats:n}){if(!n)return t?bt("topic",e):[];let r=[];for(let s of n.consumers){let i={name:s.
name,href:C("topics",e,s.name)},u=(c,d)=>r.push({isSevere:c,parts:["The consumer ",i," of ",{name:e,href:C("topics",e)},
d]}),l=Math.floor(100*s.bytes/n.maxBytes),a=s.error?"":"; start or add workers, or remove it";l>=50?u(!0,\` needs \${l} % \\
of maxBytes, and publishing fails at 100 %\${a}\`):s.oldestWait>=Yr&&u(!1,\` is \${R(s.oldestWait)} behind\${a}\`),s.failed>0&&
u(!1,\` has \${M(s.failed,"dead letter")}\`)}return r}function no({name:e,hasServer:t,health:n}){if(!n)return bt("workflow",
e);let r=t?"start servers that execute runs, or add some":"no server has it",s={blocked:": its code no longer matches th\\
e stored steps. Roll the deploy back, or fix it",failed:"",overdue:\`, for up to \${R(n.delay)}: \${r}\`};return["blocked","\\
failed","overdue"].filter(i=>n[i]>0).map(i=>({isSevere:i!=="failed",parts:["The workflow ",{name:e,href:C("workflows",e,
"",{state:i})},\` has \${M(n[i],\`\${i} run\`)}\${s[i]}\`],...i==="overdue"&&{symptom:"delay"},...i==="failed"&&{transient:\`fai\\
led \${e}\`}}))}var Jn=5e3,Je=class{#e=new ze;#t=new Le;#n=[];#r=new Map;#o=null;add(t,n){let r=this.#e;r.next(n);let s=cn(t.known??[]),
i=qn(t,y=>s.get(y)??we(y)),u=hn(i,r),l=rn(i,r),a=this.#n=sn(i,this.#n),c=this.#t.add(i,n),d=i.nodes.map(({id:y,view:b})=>{
let v=k=>b&&r.of([k,y],b.counters[k]??0,b.uptime);return{sent:v("sent"),received:v("received")}}),p=[...Yt(i),...In(i,u),
...zn(i),...en(i),...tn(i),...on(l),...an(a),...nn(c)].sort((y,b)=>Number(b.isSevere)-Number(y.isSevere)),{outages:g,others:f}=Bn(
i,p),m=Kn(i),h=this.#s(f,n),_=this.#o??=n;return{outages:g,others:h,isChecking:n-_<Jn&&[...this.#r.values()].includes(_),
cluster:i,names:s,features:u,backlogs:m,events:l,states:a,troubles:c,traffic:d}}#s(t,n){let r=this.#r,s=this.#r=new Map;
return t.filter(({transient:i})=>{if(i===void 0)return!0;let u=r.get(i)??n;return s.set(i,u),n-u>=Jn})}};var ro=3e4,oo=document.body.appendChild(document.createElement("div")),so=new Je,Ge=null,Qe="";function wt(){Lt(Ge?o(jn,
{status:Ge,error:Qe,route:Xt(location.hash)}):o("main",{id:"status",children:Qe||"Connecting\\u2026"}),oo)}async function Gn(){
let e=1e3;if(!document.hidden)try{let t=AbortSignal.timeout(ro),n=JSON.parse(await me("cluster",{signal:t}));Ge&&(e=Math.
max(e,n.nodes.length*20)),[Ge,Qe]=[so.add(n,performance.now()),""]}catch(t){Qe=\`The server does not answer: \${ve(t)}; re\\
trying\`}setTimeout(Gn,e),wt()}addEventListener("hashchange",wt);addEventListener("keydown",e=>{let t=document.getElementById(
"search");e.key!=="/"||!t||e.target instanceof HTMLInputElement||(e.preventDefault(),t.focus())});wt();Gn();})();
`;
