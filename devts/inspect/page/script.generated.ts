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
(()=>{var S,xt,Gn,Y,Qe,Ne,St,xe,Ct,Ye,Xe,Pt,ge=Symbol.for("pv"),$e={},Re=[],Qn=/^m(i|n|o|s|text|space)$/,Nt=Array.isArray,$t=Re.
slice,le=Object.assign;function ae(e){e&&e.parentNode&&e.remove()}function Se(e,t,n,r,s){var i={type:e,props:t,key:n,ref:r,__k:null,__:null,__b:0,__e:null,__c:null,constructor:ge,__v:s||
++xt,__i:-1,__u:0};return!s&&S.vnode&&S.vnode(i),i}function v(e){return e.children}function Ce(e,t){this.props=e,this.context=t,this.__g=0}function ue(e,t){if(t!=null){for(var n;t<
e.__k.length;t++)if((n=e.__k[t])&&n.__e)return n.__e;if(typeof e.type!="function"||e.props.__P)return null}return e.__&&
ue(e.__,e.__i+1)}function Ze(e){(8&e.__g||(e.__g|=8,Y.push(e),Ne++))&&Qe==S.debounceRendering||((Qe=S.debounceRendering)||
queueMicrotask)(Rt)}function Rt(){try{for(var e,t,n,r,s,i,l,u=1;Y.length;)if(S.__k&&S.__k(),Y.length>u&&Y.sort(St),e=Y.shift(),
u=Y.length,e&&8&e.__g&&(s=e.__P)&&(r=(t=e.__v).__e,i=[],l=[],(n=le({constructor:ge},t)).__v=t.__v+1,S.vnode&&S.vnode(n),
et(s,n,t,e.__n,s.namespaceURI,32&t.__u?[r]:null,i,r||ue(t),32&t.__u,l),n.__v=t.__v,n.__.__k[n.__i]=n,Mt(i,n,l),t.__=t.__e=
null,n.__e!=r))for(;(n=n.__)&&n.__c&&!n.props.__P;)n.__e=null,n.__k.some(function(a){return a&&(n.__e=a.__e)})}finally{(Ne=
Y.length)&&(Qe||queueMicrotask)(Rt)}}function Ot(e,t,n,r,s,i,l,u,a,c,d){var p,g,f,m,h,_,y,b=r.__k||Re;for(Nt(t)||(t=[t]),
a=Xn(n,t,b,a,_=t.length),p=0;p<_;p++)(f=n.__k[p])!=null&&(g=~f.__i&&b[f.__i]||$e,f.__i=p,y=et(e,f,g,s,i,l,u,a,c,d),m=f.__e,
(g.ref!=f.ref||8&g.__u)&&(g.ref&&tt(g.ref,null,f,g),f.ref&&d.push(f.ref,f.__c||m,f)),h=h||m,!(4&f.__u)||f.__v&&a&&a==g.__e&&
typeof f.type=="function"?typeof f.type=="function"&&y!==void 0?a=y:m&&(a=m.nextSibling):a=Tt(f,a,e,!g.__v),g.__&&(g.__=
g.__e=null),f.__u&=-21);return n.__e=h,a}function Xn(e,t,n,r,s){var i,l,u,a,c,d,p,g,f,m=n.length,h=m,_=0,y=0,b=e.__k=Array(
s);for(i=0;i<s;i++)(l=t[i])!=null&&typeof l!="boolean"&&typeof l!="function"?(typeof l!="object"||l.constructor===String?
l=b[i]=Se(null,l):Nt(l)?l=b[i]=Se(v,{children:l}):l.constructor===ge&&l.__b?l=b[i]=Se(l.type,l.props,l.key,l.ref,l.__v):
b[i]=l,a=i+_,l.__=e,l.__b=e.__b+1,u=null,~(c=l.__i=Zn(l,n,a,h))&&(h--,(u=n[c])&&(u.__u|=2)),u&&u.__v?(l.__u|=16,c==a-1?_--:
c==a+1?_++:c!=a&&(c>a?_--:_++,y=1)):(~c||(s>m?_--:s<m&&_++),typeof l.type!="function"&&(l.__u|=4))):b[i]=null;if(y){for(d=
[],p=[],i=0;i<s;i++)if((l=b[i])&&16&l.__u){for(_=0,g=d.length;_<g;)d[f=_+g>>1]<l.__i?_=f+1:g=f;d[_]=l.__i,p[i]=_+1}for(_=
d.length;i--;)p[i]&&(p[i]==_?_--:b[i].__u|=4)}if(h)for(i=0;i<m;i++)!(u=n[i])||2&u.__u||(u.__e==r&&(r=ue(u)),nt(u,u));return r}
function Tt(e,t,n,r){var s,i,l,u,a;if(typeof e.type=="function"){if(e.props.__P)return t;if(s=e.__k)for(i=0;i<s.length;i++)
(l=s[i])&&(l.__=e,t=Tt(l,t,n));return t}for(t&&!t.parentNode&&(t=ue(e))&&!t.parentNode&&(t=null),u=e.__e,a=t;a&&a.nodeType==
8;)a=a.nextSibling;for(u!=a&&(!r&&n.moveBefore&&u.parentNode?n.moveBefore(u,t):n.insertBefore(u,t||null)),t=u;(t=t&&t.nextSibling)&&
t.nodeType==8&&!t.data.startsWith("$s"););return t}function Zn(e,t,n,r){var s,i=e.key,l=e.type,u=t[n],a=u&&!(2&u.__u);if(u===null&&i==null||a&&i==u.key&&l==u.type)return n;
if(r>(a?1:0)){for(s=n-1;s>=0;s--)if((u=t[s])&&!(2&u.__u)&&i==u.key&&l==u.type)return s;for(s=n+1;s<t.length;s++)if((u=t[s])&&
!(2&u.__u)&&i==u.key&&l==u.type)return s}return-1}function kt(e,t,n){n==null&&(n=""),t[0]=="-"?e.setProperty(t,n):e[t]=n}
function ke(e,t,n,r,s){var i,l;if(t=="style")if(typeof n=="string")e.style.cssText=n;else{if(typeof r=="string"&&(e.style.
cssText=r=""),r)for(t in r)n&&t in n||kt(e.style,t);if(n)for(t in n)r&&n[t]===r[t]||kt(e.style,t,n[t])}else if(t[0]=="o"&&
t[1]=="n")typeof n!="function"&&(n=null),(e.__e||(e.__e={}))[t]=n,n&&typeof r=="function"||(l=Xe[t]||(Xe[t]=Yn(t)),(e.__a||
(e.__a={}))[t]=Ye,i=t!=(t=t.replace(Ct,"$1")),(t=t.slice(2))<"a"&&(t=t.toLowerCase()),n?e.addEventListener(t,l,i):e.removeEventListener(
t,l,i));else{if(s=="http://www.w3.org/2000/svg")t=t.replace(/xlink(H|:h)/,"h").replace(/sName$/,"s");else if(t!="width"&&
t!="height"&&t!="href"&&t!="list"&&t!="form"&&t!="tabIndex"&&t!="download"&&t!="rowSpan"&&t!="colSpan"&&t!="role"&&t!="p\\
opover"&&t in e)try{return void(e[t]=n??"")}catch{}n==null||n===!1&&t[4]!="-"?e.removeAttribute(t):typeof n!="function"&&
e.setAttribute(t,t=="popover"&&n==1?"":n)}}function Yn(e){return function(t){var n=this.__e;if(n){if(n=n[e],t[xe]==null)
t[xe]=Ye++;else if(t[xe]<this.__a[e])return;return n(S.event?S.event(t):t)}}}function Ft(e){e&&(e.__c&&(e.__c.__g|=4),e.
__k&&e.__k.some(Ft))}function et(e,t,n,r,s,i,l,u,a,c){var d,p,g,f,m,h,_,y,b,w,k,I,he,se,wt,Z,ie,X=t.type;if(t.constructor!==
ge)return null;128&n.__u&&(a=32&n.__u,d=n.__c.__z)&&(t.__u|=a,p=i=[],d.nodeType==8?u=Pe(d,i):i.push(d),u=i[0]||u),(d=S.__b)&&
d(t);e:if(typeof X=="function"){g=l.length;try{if(y=t.props,b=(d=X.prototype)&&d.render,w=(d=X.contextType)&&r[d.__c],k=
d?w?w.props.value:d.__:r,(f=n.__c)?(t.__c=f,2&f.__g&&(f.__g|=1)):(b?t.__c=f=new X(y,k):(t.__c=f=new Ce(y,k),f.constructor=
X,f.render=tr),w&&w.sub(f),f.state||(f.state={}),f.__n=r,f.__h=[],f.__k=[],f.__g|=8),b&&(f.__s||(f.__s=f.state),X.getDerivedStateFromProps&&
(f.__s==f.state&&(f.__s=le({},f.__s)),le(f.__s,X.getDerivedStateFromProps(y,f.__s)))),m=f.props,h=f.state,f.__v=t,n.__c){
if(y!==m&&b&&!X.getDerivedStateFromProps&&f.componentWillReceiveProps&&f.componentWillReceiveProps(y,k),t.__v==n.__v&&!(8&
f.__g)||!(4&f.__g)&&f.shouldComponentUpdate&&f.shouldComponentUpdate(y,f.__s,k)===!1){t.__v!=n.__v&&(f.props=y,f.state=f.
__s,f.__g&=-9),t.__e=n.__e,t.__k=n.__k,t.__k.some(function(j){j&&(j.__=t)}),Re.push.apply(f.__h,f.__k),f.__k=[],f.__h.length&&
l.push(f),u=ue(n);break e}f.componentWillUpdate&&f.componentWillUpdate(y,f.__s,k),b&&f.componentDidUpdate&&f.__h.push(function(){
f.componentDidUpdate(m,h,_)})}else b&&!X.getDerivedStateFromProps&&f.componentWillMount&&f.componentWillMount(),b&&f.componentDidMount&&
f.__h.push(f.componentDidMount);f.context=k,f.props=y,f.__P=e,f.__g&=-5,I=b?1:25;do f.__g&=-9,S.__r&&S.__r(t),d=f.render(
f.props,f.state=f.__s,f.context);while(8&f.__g&&--I);b&&(Re.push.apply(f.__h,f.__k),f.__k=[]),f.state=f.__s,f.getChildContext&&
(r=le({},r,f.getChildContext())),b&&n.__c&&f.getSnapshotBeforeUpdate&&(_=f.getSnapshotBeforeUpdate(m,h)),he=d&&d.type===
v&&d.key==null?d.props.children:d,y.__P&&(d=u,s=(e=y.__P).namespaceURI,a=i=null,n.props&&n.props.__P!=e&&(n.__k.some(function(j){
j&&nt(j,j)}),n.__k=null),u=n.__k&&ue(n,0)),u=Ot(e,he,t,n,r,s,i,l,u,a,c),y.__P&&(t.__e=null,u=d),t.__u&=-161,p&&p.some(ae),
f.__h.length&&l.push(f),1&f.__g&&(f.__g&=-4)}catch(j){if(l.length=g,t.__v=null,a||i)if(j&&j.then){if(t.__u|=128|a,i){for(~(Z=
i.indexOf(u||void 0))||(Z=i.length);(ie=i[Z-1])&&ie.nodeType==8;)Z--;for(;Z<i.length;Z++)if(ie=i[Z])if(i[Z]=null,se){if(ie==
wt)break}else{if(ie.nodeType!=8)break;ie.data.startsWith("$s")&&(wt=Pe(se=ie))}}if(!se){for(;u&&u.nodeType==8&&u.nextSibling;)
u=u.nextSibling;se=u}(d=Pe(se=t.__c.__z||(t.__c.__z=se)))?(t.__e=se,u=d):t.__e=u,u=u&&u.nextSibling}else i&&i.some(ae);else
t.__e=n.__e;t.__k||(t.__k=n.__k||[]),t.__k.some(function(vt){vt&&(vt.__=t)}),j&&j.then||Ft(t),(d=n.__c)&&d.__v!=t&&((t.__c=
d).__v=t),S.__e(j,t,n)}}else u=t.__e=er(n.__e,t,n,r,s,i,l,a,c,e);return(d=S.diffed)&&d(t),u}function Pe(e,t){if(e&&e.nodeType==
8&&e.data.startsWith("$s"))for(var n=1;e=e.nextSibling;){if(e.nodeType==8){if(e.data.startsWith("$s"))n++;else if(e.data.
startsWith("/$s")&&!--n)return e}t&&t.push(e)}}function Mt(e,t,n){for(var r=0;r<n.length;)tt(n[r++],n[r++],n[r++]);S.__c&&
S.__c(t,e),e.some(function(s){try{e=s.__h,s.__h=[],e.some(function(i){i.call(s)})}catch(i){S.__e(i,s.__v)}})}function er(e,t,n,r,s,i,l,u,a,c){
var d,p,g,f,m,h,_,y,b=n.props||$e,w=t.props,k=t.type;if(k=="svg"?s="http://www.w3.org/2000/svg":k=="math"?s="http://www.\\
w3.org/1998/Math/MathML":s||(s="http://www.w3.org/1999/xhtml"),i){for(d=0;d<i.length;d++)if((m=i[d])&&(k?m.localName==k:
m.nodeType==3)){e=m,i[d]=null;break}}if(!e){if(y=c.ownerDocument||document,!k)return y.createTextNode(w);e=y.createElementNS(
s,k,w.is?w:(m=c.customElementRegistry)&&m!=y.customElementRegistry?{customElementRegistry:m}:void 0),u&&(S.__m&&S.__m(t,
i),u=!1),i=null}if(k){if(c=k=="template"&&e.content||e,i&&(i=k=="textarea"&&w.defaultValue!=null?null:(m=c.firstChild)?m.
nextSibling?$t.call(c.childNodes):[m]:[]),!u&&i)for(b={},d=0;d<e.attributes.length;d++)b[(m=e.attributes[d]).name]=m.value;
for(d in b)m=b[d],d=="dangerouslySetInnerHTML"?g=m:d=="children"||d in w||d=="value"&&"defaultValue"in w||d=="checked"&&
"defaultChecked"in w||ke(e,d,null,m,s);for(d in w)m=w[d],d=="children"?f=m:d=="dangerouslySetInnerHTML"?p=m:d=="value"?h=
m:d=="checked"?_=m:u&&typeof m!="function"||b[d]===m||ke(e,d,m,b[d],s);p?(u||g&&(p.__html==g.__html||p.__html==e.innerHTML)||
(e.innerHTML=p.__html),t.__k=[]):(g&&(e.textContent=""),(k=="foreignObject"||s=="http://www.w3.org/1998/Math/MathML"&&Qn.
test(k))&&(s="http://www.w3.org/1999/xhtml"),Ot(c,f,t,n,r,s,i,l,i?i[0]:n.__k&&ue(n,0),u,a),i&&i.some(ae)),u&&k!="textare\\
a"||(d="value",k=="progress"&&h==null?e.removeAttribute(d):h==null||h===e[d]&&(k!="progress"||h)||ke(e,d,h,b[d],s),d="ch\\
ecked",_!=null&&_!=e[d]&&ke(e,d,_,b[d],s))}else b===w||u&&e.data==w||(e.data=w);return e}function tt(e,t,n,r){try{typeof e==
"function"?t?t.__x=e(t)||1:r&&(r=r.__c||r.__e)&&(t=r.__x)&&(r.__x=null,typeof t=="function"?t():e(null)):e.current=t}catch(s){
S.__e(s,n)}}function nt(e,t,n){var r,s,i,l;if(S.unmount&&S.unmount(e),!(r=e.ref)||r.current&&r.current!=e.__e||tt(r,null,
t,e),r=e.__c){if(r.componentWillUnmount)try{r.componentWillUnmount()}catch(u){S.__e(u,t)}r.__P=r.__n=null}if(r=e.__k)for(l=
0;l<r.length;l++)r[l]&&nt(r[l],t,typeof e.type!="function"||n&&!e.props.__P);n||((r=e.__c)&&(r=r.__z)&&(s=Pe(r,i=[]))&&(r==
e.__e&&i.some(ae),ae(s),ae(r)),ae(e.__e)),e.__e=e.__c=e.__=null}function tr(e,t,n){return this.constructor(e,n)}function Vt(e,t){
var n,r,s,i;S.__&&S.__(e,t),t.nodeType==9&&(t=t.documentElement),r=(n=e&&32&e.__u)?null:t.__k,t.__k=Se(v,{children:[e]}),
et(t,t.__k,r||$e,$e,t.namespaceURI,r?null:t.firstChild?$t.call(t.childNodes):null,s=[],r?r.__e:t.firstChild,n,i=[]),Mt(s,
t.__k,i),t.__k.props.children=null}function Lt(e){function t(n){var r,s;return this.getChildContext||(r=new Set,(s={})[t.__c]=this,this.getChildContext=function(){
return s},this.shouldComponentUpdate=function(i){this.props.value!=i.value&&r.forEach(function(l){l.__g|=4,Ze(l)})},this.
sub=function(i){r.add(i);var l=i.componentWillUnmount;i.componentWillUnmount=function(){r.delete(i),l&&l.call(i)}}),n.children}
return t.__c="__cC"+Pt++,t.__=e,t.Provider=(t.Consumer=function(n,r){return n.children(r)}).contextType=t,t}S={__e:function(e,t,n,r){for(var s,i,l;t=t.__;)if((s=t.__c)&&(t=s.__v)&&!(1&s.__g)){s.__g|=4;try{if((l=(i=s.constructor)&&
i.getDerivedStateFromError)&&s.setState(i.getDerivedStateFromError(e)),s.componentDidCatch&&(s.componentDidCatch(e,r||{}),
l=1),l&&8&s.__g)return void(s.__g|=2)}catch(u){e=u}}throw Ne=0,e}},xt=0,Gn=function(e){return e!=null&&e.constructor===ge},
Ce.prototype.setState=function(e,t){var n=this.__s;n&&n!=this.state||(n=this.__s=le({},this.state)),typeof e=="function"&&
(e=e(le({},n),this.props)),e&&(le(n,e),this.__v&&(t&&this.__k.push(t),Ze(this)))},Ce.prototype.forceUpdate=function(e){this.
__v&&(this.__g|=4,e&&this.__h.push(e),Ze(this))},Ce.prototype.render=v,Y=[],Ne=0,St=function(e,t){return e.__v.__b-t.__v.
__b},xe=Symbol(),Ct=/(PointerCapture)$|Capture$/i,Ye=0,Xe={},Pt=0;var Bt,A,At,rt=Object.is,Oe=0,qt=[],Te=[],T=S,Et=T.__r,It=T.diffed,jt=T.__c,Dt=T.unmount;function Fe(e){var t=Bt++;T.__h&&
T.__h(A,t,Oe||e),Oe=0;var n=A.__H||(A.__H={__:[],__h:[]});return n.__[t]||(n.__[t]={})}function D(e){return Oe=1,nr(Gt,e)}
function nr(e,t,n){var r,s=Fe(2);return s.t=e,s.__c||(s.__=[n?n(t):Gt(void 0,t),function(i){var l=(s.__N||s.__)[0],u=s.t(
l,i);rt(l,u)||(s.__N=[u,s.__[1]],s.__c.setState({}))}],s.__c=A,A.__f||(A.__f=!0,A.shouldComponentUpdate=(r=A.shouldComponentUpdate,
function(i,l,u){var a=this.__H;if(!a)return!0;var c=!1,d=this.props!=i;if(a.__.some(function(g){g.__N&&(c=!0,rt(g.__[0],
g.__N[0])||(d=!0))}),r){var p=r.call(this,i,l,u);return c?p||d:p}return!c||d}))),s.__}function ee(e,t){var n=Fe(4);!T.__s&&Jt(n.__H,t)&&(n.__P=!1,n.__=e,n.u=t,A.__h.push(n))}function Ht(e){return Oe=5,rr(function(){
return{current:e}},[])}function rr(e,t){var n=Fe(7);return Jt(n.__H,t)&&(n.__=e(),n.__H=t),n.__}function Kt(e){var t=A.context[e.__c],n=Fe(9);return n.c=e,t?(n.__==null&&(n.__=!0,t.sub(A)),t.props.value):e.__}function zt(e){for(var t,n=[],r=function(){try{ye(t)}catch(s){e?T.__e(s,{__:(t=t.__P)&&t.__v}):(t.__c=function(){throw s},
n.push(t))}};t=Te.shift();)r();Te=n}function or(){var e;do for(zt(1);e=qt.shift();){var t=e.__H;if(e.__P&&t)try{t.__h.some(
ye),t.__h.some(ot),t.__h=[]}catch(n){t.__h=[],T.__e(n,e.__v)}}while(Te.length)}T.__k=zt,T.__r=function(e){Et&&Et(e);var t=e.
__c,n=t.__H;n&&(A==t?t.__h=[]:(n.__h.some(ye),n.__h.some(ot)),n.__h=[],n.__.some(function(r){r.__N&&(r.__=r.__N),r.u=r.__N=
void 0})),A=t,Bt=0},T.diffed=function(e){It&&It(e);var t=e.__c;t&&t.__H&&(t.__H.__h.length&&Ut(qt.push(t)),t.__H.__.some(
function(n){n.u&&(n.__H=n.u)})),A=null},T.__c=function(e,t){t.some(function(n){try{n.__h.some(ye),n.__h=n.__h.filter(function(r){
return!r.__||ot(r)})}catch(r){n.__h=[function(){throw r}]}}),jt&&jt(e,t)},T.unmount=function(e){Dt&&Dt(e);var t,n,r=e.__c;
r&&r.__H&&(r.__H.__.some(function(s){try{if(s.__P&&s.__c){if(n===void 0){for(n=e.__;n&&(!n.__c||!n.__c.__P);)n=n.__;n=n&&
n.__c}s.__P=n,Ut(Te.push(s))}else ye(s)}catch(i){t=i}}),r.__H=void 0,t&&T.__e(t,r.__v))};var Wt=typeof requestAnimationFrame==
"function";function sr(e){var t=function(){clearTimeout(n),Wt&&cancelAnimationFrame(r),setTimeout(e)},n=setTimeout(t,35),
r=Wt&&requestAnimationFrame(t)}function Ut(e){e!=1&&At==T.requestAnimationFrame||((At=T.requestAnimationFrame)||sr)(or)}
function ye(e){var t=e.__c;typeof t=="function"&&(e.__c=void 0,t())}function ot(e){e.__c=e.__()}function Jt(e,t){return!e||
e.length!=t.length||t.some(function(n,r){return!rt(n,e[r])})}function Gt(e,t){return typeof t=="function"?t(e):t}var Me=["workflows","queues","topics","objects"];function C(e,t="",n="",{state:r="",filter:s="",after:i=""}={}){let l=[e,
t,n].filter(Boolean).map(a=>encodeURIComponent(a.replace(/\\p{Cs}/gu,"\\uFFFD"))),u=String(new URLSearchParams(Object.entries(
{state:r,filter:s,after:i}).filter(([,a])=>a)));return\`#/\${l.join("/")}\${u&&"?"}\${u}\`}function te(e,t){return C(e.page,e.
name,e.id,{...e,after:"",...t})}function ne(e){return C("search","","",{filter:e})}function Qt(e){let[t="",...n]=e.split(
"?"),[,r="",s="",i=""]=t.split("/").map(ir),l=u=>new URLSearchParams(n.join("?")).get(u)??"";return{page:r,name:s,id:i,state:l(
"state"),filter:l("filter"),after:l("after")}}function ir(e){try{return decodeURIComponent(e)}catch{return e}}function N(e){let t=e>0&&e<10?1:0;return e.toLocaleString("en",{maximumFractionDigits:t})}function M(e,t){return\`\${N(e)}\\
 \${t}\${e===1?"":"s"}\`}function q(e){return e<1024?\`\${e} B\`:e<1048576?\`\${N(e/1024)} KB\`:e<2**30?\`\${N(e/1048576)} MB\`:\`\${N(
e/2**30)} GB\`}function R(e){let t=Math.floor(e/1e3);return t<60?\`\${t} s\`:t<3600?\`\${Math.floor(t/60)} min\`:t<86400?\`\${Math.
floor(t/3600)} h\`:\`\${Math.floor(t/86400)} d\`}function ce(e){return e.charAt(0).toUpperCase()+e.slice(1)}function E(e,t){
return e.reduce((n,r)=>n+(t(r)??0),0)}var st=[["handlerErrors","handler error","handler errors"],["handlersStuck","stuck handler","stuck handlers"],["dropped",
"event dropped","events dropped"],["missed","event missed","events missed"],["overflowed","event overflowed","events ove\\
rflowed"],["deliveriesFailed","failed delivery","failed deliveries"],["invalid","invalid event","invalid events"],["refu\\
sed","refused connection","refused connections"]],Xt={handlerErrors:"errors",handlersStuck:"errors",dropped:"loss",missed:"\\
loss",deliveriesFailed:"errors"};function Zt({nodes:e}){return e.flatMap(({id:t,view:n})=>(n?.damage??[]).map(r=>({isSevere:!0,
parts:["On ",{node:t},\`, \${r}\`]})))}function Yt({nodes:e}){let t=new Map;for(let{id:n,view:r}of e)for(let s of r?.lost??
[]){let i=t.get(s.id)??{from:[],why:s.why};i.from.push(n),t.set(s.id,i)}return[...t].flatMap(([n,{from:r,why:s}])=>{let[
i=""]=r,l=\`: \${s.replace("cannot be dialled: Cannot connect to ","")}\`,u={isSevere:!0,symptom:"link",node:n};if(r.length>
1){let d=\`\${r.length} nodes have no connection to \`;return[{...u,parts:[d,{node:n},l]}]}let a=t.get(i)?.from.join()===n;
return a&&i<n?[]:[{...u,parts:[...a?[{node:n}," and ",{node:i}," have no connection"]:[{node:i}," has no connection to ",
{node:n}],l]}]})}function en({nodes:e,links:t}){let n=new Map;for(let r of t){let[,s,i]=r;i==="open"||i==="closing"||n.set(
s,[...n.get(s)??[],r])}return[...n].map(([r,s])=>{let i=s.reduce((c,[,,,d])=>c+d,0),l=s.some(([,,c])=>c==="dropping"),u=l?
", and further events are dropped":"",a=s.length===1?"1 node":\`\${s.length} nodes\`;return{isSevere:l,symptom:"link",node:e[r]?.
id??"",parts:[{node:e[r]?.id??""},\` receives too slowly: \${q(i)} queued on \${a}\${u}\`]}})}var Ve=class{#e=[];add({nodes:t},n){
let r=this.#e,s=new Map(t.flatMap(({id:i,view:l})=>l?[[i,l.counters]]:[]));for(r.push({at:n,counters:s});(r[0]?.at??n)<n-
6e4;)r.shift();return new Map(t.flatMap(({id:i,view:l})=>{if(!l)return[];let u=l.counters,a=r.find(d=>d.counters.has(i))?.
counters.get(i)??u,c=st.flatMap(([d])=>{if(l.hasOnlyBuiltIn&&Xt[d]==="loss")return[];let p=(u[d]??0)-(a[d]??0);return p>
0?[[d,p]]:[]});return c.length===0?[]:[[i,new Map(c)]]}))}};function tn(e){return st.flatMap(([t])=>{let n=[...e].map(([
c,d])=>[c,d.get(t)??0]).filter(([,c])=>c>0).sort(([,c],[,d])=>d-c),[r]=n;if(r===void 0)return[];let s=n.reduce((c,[,d])=>c+
d,0),i=n.length-1,[l]=it(c=>c===t?s:0),u=[{node:r[0]},i===0?"":\` and \${i} more \${i===1?"node":"nodes"}\`,\` in the last mi\\
nute: \${l}\`],a=Xt[t];return[{isSevere:!1,parts:u,...a&&{symptom:a}}]})}function it(e){return st.flatMap(([t,n,r])=>{let s=e(
t);return s<=0?[]:[\`\${N(s)} \${s===1?n:r}\`]})}function nn({nodes:e},t){let n=new Map;for(let{id:r,view:s}of e)for(let{name:i,sent:l,handlers:u,similar:a}of s?.events??
[]){let c=n.get(i)??{name:i,sent:0,rate:0,handlers:0,from:[],similar:a};c.sent+=l,c.handlers=Math.max(c.handlers,u),c.rate+=
t.of(["event",r,i],l,s?.uptime)??0,c.from.push(r),n.set(i,c)}return[...n.values()].sort((r,s)=>+(r.handlers>0)-+(s.handlers>
0)||s.rate-r.rate||s.sent-r.sent)}function rn(e){return e.filter(({handlers:t})=>t===0).slice(0,10).map(({name:t,sent:n,
from:r,similar:s})=>({isSevere:!1,parts:["No node handles the event ",{name:t},\`, which was sent \${N(n)} times by \`,{node:r[0]??
""},...s===""?[". Is the name misspelled?"]:[". Is it a misspelling of ",{name:s},"?"]]}))}function on({nodes:e},t){let n=e.
flatMap(({view:r})=>r?.states??[]);return Array.from(new Set(n.map(({name:r})=>r)),r=>{let s=n.filter(a=>a.name===r),i=new Set(
s.map(({hash:a})=>a)).size,{differed:l=0}=t.find(a=>a.name===r)??{},u=s.filter(({isStale:a})=>a).length;return{name:r,nodes:s.
length,versions:i,stale:u,differed:i===1?0:l+1}})}function sn(e){return e.filter(({differed:t})=>t>3).map(({name:t,versions:n})=>({
isSevere:!1,parts:["The replicated state ",{name:t},\` has \${n} different versions\`]}))}function an({nodes:e}){let t=new Map;
for(let{id:n,view:r}of e)for(let s of r?.warnings??[]){let i=s.message.replace(/:\\d+/g,":"),l=t.get(i),u=l!==void 0&&l.age<
s.age?l:{...s,id:n};t.set(i,{...u,ids:new Set([...l?.ids??[],n]),count:(l?.count??0)+1})}return[...t.values()].sort((n,r)=>n.
age-r.age)}function de(e){return/^cli-[0-9a-f]{8}$/.test(e)}var ln=/^[0-9a-f]{32}$/;function be(e){return de(e)?"the command line":ln.test(e)?e.slice(0,8):e}function ar(e){let t=e.
some(({role:n})=>n==="web");return new Map(e.map(({id:n,role:r})=>[n,r==="worker"&&!t?"server":r]))}function un(e){let t=ar(
e),n=new Map;for(let s of e.filter(({id:i})=>ln.test(i))){let i=t.get(s.id)||"node",l=s.host||s.address,u=l===""?\`\${i} \${be(
s.id)}\`:l.split(/[^a-z]/).includes(i)?l:\`\${i}@\${l}\`;n.set(u,[...n.get(u)??[],s])}let r=new Map;for(let[s,i]of n){let l=i.
filter(({goneFor:u})=>u===null);for(let u of i){let a=(u.goneFor===null?l:i).filter(p=>p!==u),d=u.pid>0&&a.every(({pid:p})=>p!==
u.pid)?\`[\${u.pid}]\`:\`[\${u.id.slice(0,6)}]\`;r.set(u.id,a.length>0?s+d:s)}}return r}var cn=1500,at=location.origin+location.pathname.replace(/\\/?$/,"/"),lt=Lt(null);function P(){let e=Kt(lt);if(!e)throw new Error(
"The cluster has not answered yet");return e}var fe=class extends Error{constructor(n,r){super(r!==""&&!r.includes("</")?
r.trim():\`status \${n}\`);this.status=n}status};function we(e){return e instanceof Error?e.message:String(e)}async function pe(e,t){
let n=await fetch(at+e,t),r=await n.text();if(n.ok)return r;throw new fe(n.status,r)}function F(e,t,n=!1){let{changes:r}=P(),
s=\`\${e}?\${new URLSearchParams(Object.entries(t).filter(([,c])=>c))}\`,[i,l]=D({url:s}),[u,a]=D(0);return ee(()=>{let c=new AbortController,
{signal:d}=c;async function p(){let f=performance.now();try{l({url:s,data:JSON.parse(await pe(s,{signal:d}))})}catch(m){
if(d.aborted)return;let h=m instanceof fe&&m.status===404;l(_=>({..._.url===s&&!h&&_,url:s,error:we(m)}))}n&&setTimeout(
g,Math.max(cn,5*(performance.now()-f)))}function g(){d.aborted||(document.hidden?setTimeout(g,cn):p())}return p(),()=>c.
abort()},[s,r,u]),{...i.url===s&&i,reload:()=>a(u+1)}}function Le({figures:e},t){return D(t.find(n=>e[n]))[0]}var lr=Symbol.for("pv"),ur=0;function o(e,t,n,r,s,i){t||(t={});var l,u,a=t;if("ref"in a&&typeof e!="function")for(u in a={},t)u=="ref"?l=t[u]:a[u]=t[u];
var c={type:e,props:a,key:n,ref:l,__k:null,__:null,__b:0,__e:null,__c:null,constructor:lr,__v:--ur,__i:-1,__u:0};return(s||
i)&&(c.__source=s,c.__self=i),S.vnode&&S.vnode(c),c}var cr=/("?)\\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\\b\\1/g,Ae=70;function W({id:e}){let t=P().names.get(e);return o("a",{class:"\\
id",href:\`\${at}explain/\${encodeURIComponent(e)}\`,title:t?\`\${t}
\${e}\`:e,children:t??be(e)})}function U({parts:e}){let{names:t}=P();function n(s){return typeof s=="string"?r(s):"node"in
s?o(W,{id:s.node}):o("b",{children:s.href?o("a",{href:s.href,children:s.name}):s.name})}function r(s){let i=[],l=0;for(let{
0:u,2:a="",index:c}of s.matchAll(cr))!t.has(a)&&!de(a)||(i.push(s.slice(l,c),o(W,{id:a})),l=c+u.length);return[...i,s.slice(
l)]}return o("span",{children:e.map(n)})}function z({state:e}){return o("span",{class:\`badge is-\${e.replace(/\\W.*/s,"")}\`,
children:e})}function V({at:e}){if(!e)return null;let t=new Date(e);return o("time",{title:t.toJSON(),children:t.toLocaleString(
void 0,{dateStyle:"medium",timeStyle:"medium"})})}function ve({text:e}){return o("pre",{tabIndex:e.length>Ae?0:void 0,children:dr(
e)})}function J({text:e}){return e.length<=Ae?e?o("code",{children:e}):null:o("details",{children:[o("summary",{children:o(
"code",{children:[e.slice(0,Ae/2),"\\u2026"]})}),o(ve,{text:e})]})}function L({text:e}){let[t=""]=e.slice(0,4*Ae).split(\`\\

\`),n=o(U,{parts:[t]});return t===e?e?o("span",{class:"bad",children:n}):null:o("details",{children:[o("summary",{class:"\\
bad",children:n}),o("pre",{children:e})]})}function re({labels:e}){return o("span",{class:"labels",children:e.map(([t,n])=>o(
"a",{href:ne(\`\${t}=\${n}\`),children:[o("small",{children:t})," ",n]},t))})}function dr(e){try{return JSON.stringify(JSON.
parse(e),null,2)}catch{return e}}function G({route:{page:e,name:t,id:n},state:r,children:s}){return o("div",{class:"title",children:[o("nav",{"aria-label":"\\
Path",children:[o("a",{href:"#/",children:ce(e)}),n&&o("a",{href:C(e,t),children:t})]}),o("h1",{children:n||t}),r&&o(z,{
state:r}),o("span",{class:"actions",children:s})]})}function x({title:e,note:t,id:n,children:r}){return o("section",{children:[
o("h2",{children:[e," ",o("small",{children:t})]}),o("div",{id:n,children:r})]})}function B({facts:e,isLarge:t}){return o(
"dl",{id:"facts",class:t?"large":"",children:Object.entries(e).filter(([,n])=>!dn(n)).map(([n,r])=>o("div",{children:[o(
"dt",{children:n}),o("dd",{children:fn(r)})]},n))})}function $({items:e,columns:t,empty:n}){if(e.length===0)return o("p",
{class:"soft",children:n});let r=Object.entries(t).map(([s,i])=>{let l=e.map(i),u=l.every(a=>a===null||typeof a=="number");
return{head:s,cells:l,look:u?"number":s?"":"buttons"}}).filter(({cells:s})=>!s.every(dn));return o("table",{class:"items",
children:[o("thead",{children:o("tr",{children:r.map(({head:s,look:i})=>o("th",{class:i,children:s},s))})}),o("tbody",{children:e.
map((s,i)=>o("tr",{children:r.map(({head:l,cells:u,look:a})=>o("td",{class:a,"data-head":l,children:fn(u[i])},l))},i))})]})}
function Q({of:{data:e,error:t}}){return t?o("p",{class:"notice is-failed",role:"alert",children:o(U,{parts:[t]})}):e?null:
o("p",{class:"soft loading",children:"Loading\\u2026"})}function H({route:e,of:t,...n}){let{data:r,reload:s}=t;return o(v,
{children:[o(Q,{of:t}),r?.note&&o("p",{class:"notice is-blocked",children:r.note}),r&&o($,{items:r.items,...n}),o(ut,{route:e,
next:r?.next??null,children:o("button",{type:"button",onClick:s,children:"Refresh"})})]})}function ut({route:e,next:t,children:n}){
return o("nav",{class:"pager","aria-label":"Pages",children:[n,e.after&&o("a",{href:te(e,{}),children:"First page"}),t!==
null&&o("a",{href:te(e,{after:t}),children:"Next page"})]})}function Ee({route:e,states:t}){return o("nav",{class:"tabs",
"aria-label":"States",children:t.map(n=>o("a",{href:te(e,{state:n}),"aria-current":n===e.state,children:n},n))})}function me({
id:e,label:t,text:n,to:r}){return o("form",{role:"search",onSubmit:s=>{s.preventDefault(),location.hash=r(s.currentTarget.
querySelector("input")?.value.trim()??"")},children:o("input",{id:e,type:"search",defaultValue:n,placeholder:t,"aria-lab\\
el":t,autocomplete:"off",autocapitalize:"off",spellcheck:!1},n)})}function dn(e){return e===""||e===!1||e===void 0}function fn(e){
return typeof e=="number"?N(e):e===null?"\\u2013":e||null}var pn=24,fr={suspect:"does not answer",stranger:"not a member"};function Ie(){let{cluster:e,events:t,states:n,traffic:r}=P(),
{nodes:s,links:i}=e,l=an(e).slice(0,50),u=r.flatMap(({sent:a})=>a??[]);return o(v,{children:[o(B,{isLarge:!0,facts:{nodes:s.
filter(({member:a})=>a==="alive"||a==="self").length,connections:new Set(i.map(([a,c])=>[a,c].sort().join())).size,"even\\
ts/s":u.length>0?E(u,Number):null,"in send queues":q(E(i,a=>a[3]))}}),o(x,{id:"nodes",title:"Nodes",children:o(pr,{})}),
o("div",{class:"columns",children:[s.length>1&&o(mr,{...e}),t.length>0&&o(x,{id:"events",title:"Events",children:o($,{items:t.
slice(0,100),columns:{name:({name:a})=>a,"events/s":({rate:a})=>a,total:({sent:a})=>a,"handled by":({handlers:a})=>a>0?M(
a,"node"):o("span",{class:"bad",children:"no node"})}})}),n.length>0&&o(x,{id:"states",title:"Replicated state",children:o(
$,{items:n,columns:{name:({name:a})=>a,nodes:({nodes:a})=>a,entries:({versions:a})=>a===1?"in sync":\`\${a} versions\`,"":({
stale:a})=>a>0&&\`\${a} fetching\`}})})]}),l.length>0&&o(x,{id:"warnings",title:"Last warnings",children:o($,{items:l,columns:{
ago:({age:a})=>o("time",{children:R(a)}),node:({id:a,ids:c})=>o("span",{children:[o(W,{id:a})," ",o("small",{children:c.
size>1&&\`and \${c.size-1} more\`})]}),message:({level:a,message:c,count:d})=>o("span",{class:a==="error"?"lines bad":"line\\
s",children:[o(U,{parts:[c]})," ",o("small",{children:d>1&&\`\${d} times\`})]})}})})]})}function pr(){let{cluster:{self:e,nodes:t,
links:n},traffic:r,troubles:s}=P(),i=t.find(({id:a})=>a===e)?.view?.lost??[],l=t.map(()=>0);for(let[,a,,c]of n)l[a]=(l[a]??
0)+c;let u=t.map((a,c)=>{let d=a.member==="failed"||a.member==="suspect",p=d||a.isSilent?2:Number(s.has(a.id));return{...a,
...r[c],queued:l[c]??0,isLost:d,rank:p}});return o($,{items:u.sort((a,c)=>c.rank-a.rank),columns:{node:({id:a})=>o("span",
{children:[o(W,{id:a})," ",o("small",{children:a===e&&"this node"})]}),state:({isLost:a,member:c,view:d})=>o(z,{state:a||
!d?fr[c]??c:d.state}),up:({view:a})=>a&&R(a.uptime),"sent/s":({sent:a})=>a,"received/s":({received:a})=>a,handlers:({view:a})=>a&&
a.running,"send queue":({queued:a})=>q(a),"since start"({id:a,member:c,isSilent:d,view:p}){return p?it(g=>p.counters[g]??
0).join(" \\xB7 "):d?o("span",{class:"bad",children:"does not answer in time"}):c!=="alive"?"":i.some(g=>g.id===a)?"unrea\\
chable from this node":"does not use inspect()"}}})}function mr({nodes:e,links:t}){let n=new Map(t.map(a=>[a[0]*e.length+
a[1],a])),r=new Set([...e.flatMap(({id:a,view:c})=>c?.lost.flatMap(d=>[d.id,a])??[]),...t.flatMap(([a,c,d])=>d==="open"?
[]:[e[c]?.id,e[a]?.id])]),s=[...new Set([...r,...e.map(({id:a})=>a)])].slice(0,pn),i=[...e.entries()].filter(([,{id:a,member:c}])=>c!==
"failed"&&s.includes(a));function l(a,c){let d=e[a]?.view,p=d?.lost.find(({id:y})=>y===e[c]?.id),g=n.get(d?a*e.length+c:
c*e.length+a);if(p)return o("td",{class:"is-failed",title:p.why,children:"lost"},c);if(!g)return o("td",{title:a===c?"":
"no connection"},c);let[,,f,m,h]=g;return o("td",{class:\`is-\${f==="open"?"done":f==="dropping"?"failed":"blocked"}\`,title:\`\${f}\\
, \${q(m)} queued\`,children:f==="open"&&h>=0?\`\${N(h)} ms\`:f},c)}let u=e.length>pn?\`; \${i.length} of \${e.length} nodes\`:"";
return o(x,{id:"links",title:"Connections",note:\`rows send, columns receive\${u}\`,children:o("table",{children:[o("thead",
{children:o("tr",{children:[o("th",{}),i.map(([a],c)=>o("th",{children:c+1},a))]})}),o("tbody",{children:i.map(([a,{id:c}],d)=>o(
"tr",{children:[o("th",{scope:"row",children:[d+1," ",o(W,{id:c})]}),i.map(([p])=>l(a,p))]},c))})]})})}function je(e,t){return e?t?"":"no answer":"no server"}var mn=["failed","blocked","overdue","dead letters","stuck items"];function _n(e,t){let{nodes:n,queues:r=[],topics:s=[],
workflows:i=[]}=e,l=n.flatMap(({id:m,view:h})=>h?.objects.map(_=>({..._,id:m}))??[]),u=n.flatMap(({id:m,view:h})=>h?.totals.
map(_=>({..._,id:m,at:h.uptime}))??[]),a=(m,h)=>m.filter(_=>_.name===h),c=(m,h)=>{let _=a(u,m);return _.length>0?E(_,y=>y[h]):
null},d=(m,h)=>{let _=a(u,m).flatMap(y=>t.of([h,y.id,m],y[h]??0,y.at)??[]);return _.length>0?E(_,Number):null},p=(m,h,_,y)=>{
let b=a(l,h),w=c(h,"unlabelledPartitions"),k=w?\`relabelling, \${w} of \${b[0]?.partitions} partitions left\`:"";return{kind:m,
name:h,href:C(m,h),note:_||k,figures:y,reports:b}},g=[...i.map(({name:m,hasServer:h,health:_})=>p("workflows",m,je(h,_),
{"runs/s":d(m,"doneRuns"),overdue:_?.overdue,blocked:_?.blocked,failed:_?.failed,"done since start":c(m,"doneRuns")})),...r.
map(({name:m,counts:h,stats:_,outbox:y})=>p("queues",m,_?.paused?"paused":je(!y?.isOrphaned,h),{"jobs/s":h&&t.of(["queue",
m],h.ended??0),ready:h&&Math.max(0,(h.waiting??0)-(_?.delayed??0)),running:h?.running,failed:h?.failed,done:h?.done})),...s.
map(({name:m,hasServer:h,stats:_})=>p("topics",m,je(h,_),{"messages/s":_&&t.of(["topic",m],_.end),lag:_&&Math.max(0,..._.
consumers.map(({lag:y})=>y)),"dead letters":_&&E(_.consumers,({failed:y})=>y),published:_?.end}))],f=[...new Set(l.map(({
name:m})=>m))].filter(m=>a(g,m).length===0);return[...g,...f.sort().map(m=>p("objects",m,"",{"calls/s":d(m,"calls"),"wai\\
ting calls":E(a(l,m),h=>h.waiting),"stuck items":E(a(l,m),h=>h.stuck),"in memory":E(a(l,m),h=>h.objects)}))]}var De={"jobs retry":{label:"Retry",args:"QUEUE JOB",about:"retries a failed job"},"jobs retry-all":{label:"Retry all",args:"\\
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
isFinal:!0}},_r="a retry of its parent repeats all its work, including its calls and the SQL of \`once\`";function hn({parent:e,
state:t,handling:n}){return e&&t==="failed"&&n!=="handled"?\`Without this child run, \${_r}.\`:""}function gn(e){return De[e].args.split(" ").map(t=>({name:t.replace(/[^A-Z]/g,"").toLowerCase(),isOptional:t.startsWith(
"[")}))}function O({label:e,...t}){let{cluster:n,propose:r}=P();return n.canRetry?o("button",{type:"button",onClick:()=>r(t),children:e??
De[t.action].label}):null}function yn({proposal:e,onClose:t,onOutcome:n}){let{action:r,args:s,suggested:i=[],note:l}=e,{
label:u,about:a,isFinal:c}=De[r],d=gn(r),p=Ht(null),[g,f]=D(!1),[m,h]=D(""),[_,y]=D(!1);ee(()=>p.current?.showModal(),[]);
async function b(w){w.preventDefault();let k=Array.from(p.current?.querySelectorAll("input")??[],({value:I})=>I);f(!0),h(
"");try{let I=await hr({action:r,args:[...s,...k]},_);p.current?.close(),n({text:I,state:"done"})}catch(I){let he=we(I);
if(!p.current?.open)return n({text:he,state:"failed"});h(he),y(I instanceof fe&&I.status===428),f(!1)}}return o("dialog",
{ref:p,"aria-labelledby":"question",onClose:t,children:o("form",{onSubmit:b,children:[o("h2",{id:"question",children:[u,
"?"]}),o("p",{children:["This ",a,". ",l," ",o("b",{children:c&&"It cannot be undone."})]}),o("dl",{children:s.map((w,k)=>o(
"div",{children:[o("dt",{children:d[k]?.name}),o("dd",{children:w})]},k))}),d.slice(s.length).map(({name:w,isOptional:k},I)=>o(
"label",{children:[w==="data"?"data, as JSON":w,o("input",{required:!k,defaultValue:i[I],autocapitalize:"off"})]},w)),g&&
o("p",{role:"status",children:"The action is running. It continues if you close this dialog."}),m&&o("p",{class:"bad",role:"\\
alert",children:m}),o("p",{class:"actions",children:[o("button",{type:"button",onClick:()=>p.current?.close(),children:g?
"Close":"Back"}),o("button",{type:"submit",disabled:g,class:c||_?"is-failed":"is-running",onClick:w=>_&&w.detail>1&&w.preventDefault(),
children:_?\`\${u} anyway\`:u})]})]})})}async function hr(e,t){try{return await pe("ui.action",{method:"POST",headers:{"x-d\\
evts":"action"},body:JSON.stringify({...e,isForced:t})})}catch(n){let r=n instanceof fe&&n.status===403&&gr(e,t);if(!r)throw n;
return await pe(r,{method:"POST",headers:{"x-devts":"retry"}}),"Retried."}}function gr({action:e,args:t},n){let[r,s,i]=t.
map(encodeURIComponent);return e==="jobs retry"?\`retry/\${r}/\${s}\`:e==="workflows retry"?\`retry-run?workflow=\${r}&id=\${s}\\
&check=\${!n}\`:e==="topics retry"&&i==="all"&&\`retry-messages?topic=\${r}&consumer=\${s}\`}function bn(e){let t=[...new Set(e)].sort((p,g)=>p-g),n=t.slice(1).map((p,g)=>p-(t[g]??0)),[r,s]=[0,1/0];for(let p of n.
toSorted((g,f)=>g-f)){if(p>=1e4&&p>4*r){s=p;break}r+=p}let i=n.filter(p=>p>=s).length,l=1-Math.min(.6,i*.14),u=i>0?1-l*Math.
min(1,r/100):0,a=new Map,c=0;return{stretches:n.map((p,g)=>{let[f=0,m]=[t[g],p>=s],h=m?u/i:(1-u)*p/r,_={from:f,length:p,
left:c,width:h,isFolded:m};return a.set(f+p,c+=h),_}),placeOf:p=>a.get(p)??0}}function K(e){if(e<1e3)return\`\${Math.max(0,
Math.round(e))} ms\`;if(e<59950)return\`\${Number((e/1e3).toFixed(1))} s\`;let[t,n,r,s]=e<3599500?["min","s",1e3,60]:e<8637e4?
["h","min",6e4,60]:["d","h",36e5,24],i=Math.round(e/r),l=i%s>0?\` \${i%s} \${n}\`:"";return\`\${Math.floor(i/s)} \${t}\${l}\`}var We=8,ct=15e3,yr={queue:["Queue ","ready job"],outbox:["Outbox of ","row"],consumer:["Consumer ","message"],alarms:["\\
Objects ","overdue alarm"],overdue:["Workflow ","overdue run"],blocked:["Workflow ","blocked run"]};function wn(){let{outages:e}=P();
return e.length===0?null:o("div",{id:"outages",children:e.map(({kind:t,isSevere:n,title:r,details:s,results:i})=>o("div",
{class:\`notice is-\${n?"failed":"blocked"}\`,children:[o("h2",{children:o(U,{parts:r})}),o(U,{parts:s}),i.length>0&&o("det\\
ails",{children:[o("summary",{children:M(i.length,"consequence")}),o(dt,{problems:i})]})]},t))})}function dt({problems:e,
id:t}){let n=e.map(({isSevere:r,parts:s},i)=>o("li",{class:r?"is-failed":"is-blocked",children:o(U,{parts:s})},i));return o(
vn,{id:t,look:"problems",items:n})}function Ue({backlogs:e}){if(e.length===0)return null;let t=Math.max(...e.map(({past:s})=>s[0]?.[0]??
0)),n=Math.max(2,Math.ceil(t/6e4)),r=e.map((s,i)=>o(br,{finding:s,minutes:n},i));return o(x,{title:"Backlogs",note:\`last\\
 \${n} minutes\`,children:o(vn,{id:"trends",look:"trends",items:r})})}function vn({id:e,look:t,items:n}){return o(v,{children:[
o("ul",{id:e,class:t,children:n.slice(0,We)}),n.length>We&&o("details",{children:[o("summary",{children:[n.length-We," m\\
ore"]}),o("ul",{class:t,children:n.slice(We)})]})]})}function br({finding:e,minutes:t}){let{kind:n,name:r,consumer:s,count:i,
wait:l,state:u,change:a,within:c}=e,[d,p]=yr[n],g=P().features.find(_=>_.name===r)??{name:r},f=s?[{name:s,href:C("topics",
r,s)}," of "]:[],m=K(Math.round(c/5e3)*5e3),h=[a!==0&&\`\${a>0?"+":"\\u2212"}\${N(Math.abs(a))} in \${m}\`,l&&\`oldest \${R(l)}\`];
return o("li",{class:\`is-\${u}\`,children:[o(z,{state:u}),o(U,{parts:[d,...f,g]}),o("span",{children:[o("b",{children:M(i,
p)})," ",o("small",{children:h.filter(Boolean).join(", ")})]}),o(wr,{points:[...e.past,[0,i]],minutes:t})]})}function wr({
points:e,minutes:t}){let n=Math.max(...e.map(([,i])=>i)),r=t*6e4/ct,s=Array.from({length:r},(i,l)=>{let u=(r-1-l)*ct,a=e.
findLast(([c])=>c>=u&&c<u+3*ct);return a?o("i",{style:{height:\`\${100*a[1]/n}%\`},title:\`\${N(a[1])}, \${R(a[0])} ago\`},l):o(
"i",{class:"unknown"},l)});return o("span",{class:"chart",role:"img","aria-label":\`Up to \${N(n)} in \${t} minutes\`,children:s})}var vr={object:"objects",run:"workflows",job:"queues"},ft={item:({kind:e,feature:t,key:n})=>o("a",{href:C(vr[e],t,n),children:n}),
kind:({kind:e,feature:t})=>o("span",{children:[e," of ",o("b",{children:t})]}),state:({state:e})=>e&&o(z,{state:e}),labels:({
labels:e})=>e.length>0&&o(re,{labels:e})};function pt({feature:e,head:t}){let n=e.figures[t]??null;return n?mn.includes(
t)?o("b",{class:"bad",children:N(n)}):o("span",{children:N(n)}):o("span",{class:"soft",children:n??"\\u2013"})}function oe({
route:e,feature:t,more:n,children:r}){let{backlogs:s}=P(),i=Object.keys(t.figures).map(l=>[l,o(pt,{feature:t,head:l},l)]);
return o(v,{children:[o(G,{route:e,state:t.note,children:r}),o(B,{isLarge:!0,facts:{...Object.fromEntries(i),...n}}),o(Ue,
{backlogs:s.filter(({name:l})=>l===t.name)}),t.reports.some(({stuck:l})=>l)&&o(kr,{route:e})]})}function kr({route:{page:e,
name:t}}){let n=F("ui.stuck",{name:t});return o(x,{title:"Stuck items",note:"published, but not taken by their targets",
children:[o(Q,{of:n}),o($,{items:n.data??[],columns:{from:({key:r})=>e==="objects"?o("a",{href:C(e,t,r),children:r}):r,to:({
target:r})=>r,error:({error:r})=>o(L,{text:r}),"":({id:r})=>o(mt,{id:r})}})]})}function mt({id:e}){return o("span",{class:"\\
actions",children:[o(O,{action:"stuck retry",args:[e]}),o(O,{action:"stuck discard",args:[e]})]})}function Be({route:e,item:t}){
let{failedRun:n,handling:r}=t,s=e.page==="queues";if(r==="handled")return null;if(n){let l=\`The run below has failed wit\\
h this \${s?"job":"child"}, and retries it.\`;return o(O,{action:"workflows retry",args:[n.workflow,n.id],note:l})}let i=r?
"Its run is still working, and repeats it unless it goes on without it.":"";return o(O,{action:s?"jobs retry":"workflows\\
 retry",args:[e.name,e.id],note:i})}function qe({workflow:e,id:t,step:n}){return o("span",{children:[o("a",{href:C("work\\
flows",e,t),children:[e," / ",t]})," ",o("small",{children:["step ",n]})]})}function He({values:e}){return o("div",{class:"\\
columns",children:Object.entries(e).map(([t,n])=>n?o(x,{title:t,children:o(ve,{text:n})},t):null)})}function _e({route:{
name:e,id:t}}){let n=F("ui.matches",{filter:t}),{items:r=[],note:s}=n.data??{},i=r.filter(({feature:l,key:u})=>l!==e||u!==
t);return i.length===0&&!s&&!n.error?null:o(x,{id:"related",title:"Related",note:"the same id, or a label with it",children:[
o(Q,{of:n}),s&&o("p",{class:"notice",children:s}),o($,{items:i,columns:ft})]})}var xr=5;function kn({route:e,feature:t}){let n=t.reports.flatMap(r=>r.largest).sort((r,s)=>s[1]-r[1]).slice(0,5);return o(
v,{children:[o(oe,{route:e,feature:t}),o(Sr,{route:e}),o("div",{class:"columns",children:[o(x,{id:"owners",title:"Owners",
children:o($,{items:t.reports.filter(({owned:r})=>r>0),empty:"No inspected node owns a partition.",columns:{node:({id:r})=>o(
W,{id:r}),partitions:({owned:r})=>r,"in memory":({objects:r})=>r}})}),o(x,{id:"largest",title:"Largest in memory",children:o(
$,{items:n,empty:"No object is in memory.",columns:{key:([r])=>o("a",{href:C("objects",e.name,r),children:r}),size:([,r])=>q(
r)}})})]})]})}function Sr({route:e}){return o("section",{id:"keys",children:[o("div",{class:"filters",children:[o("h2",{
children:"Keys"}),o(me,{id:"filter",label:"Start of a key, or label=value",text:e.filter,to:t=>te(e,{filter:t})})]}),o(H,
{route:e,of:F("ui.objects",e),empty:"No object was found.",columns:{key:({key:t})=>o("a",{href:C("objects",e.name,t),children:t}),
labels:({labels:t})=>t.length>0&&o(re,{labels:t})}})]})}function xn({route:e}){let t=F("ui.object",e,!0),n=t.data,{log:r=[],
outbox:s=[]}=n?.details??{};return o(v,{children:[o(G,{route:e}),o(Q,{of:t}),n&&o(v,{children:[o(B,{facts:{labels:n.labels.
length>0&&o(re,{labels:n.labels}),alarm:n.alarm?o(V,{at:n.alarm}):"none"}}),s.length>0&&o(Cr,{items:s}),o(_e,{route:e}),
o("div",{class:"columns",children:[o(x,{id:"rows",title:"Rows",children:[o($,{items:n.rows,empty:"This object has no row\\
s.",columns:{row:([i])=>i,version:([,,i])=>i,value:([,i])=>n.rows.length>xr?o(J,{text:i}):o(ve,{text:i})}}),o(ut,{route:e,
next:n.next})]}),r.length>0&&o(x,{id:"log",title:"End of the log",children:o($,{items:r,columns:{position:([i])=>\`#\${i}\`,
entry:([,i])=>o(J,{text:i})}})})]}),!n.details&&o("p",{class:"notice",children:"The log and the outbox cannot be read wh\\
ile the cluster is frozen."})]})]})}function Cr({items:e}){let{features:t}=P();function n({feature:r,key:s}){let i=t.find(
({name:c})=>c===r)??t.find(({name:c})=>r.startsWith(\`\${c}/\`));if(!i)return r;let{kind:l,name:u}=i,a=l==="objects"?s:l===
"workflows"?s.slice(s.indexOf("/")+1):"";return o("a",{href:C(l,u,a),children:[u,a&&\` / \${a}\`]})}return o(x,{id:"outbox",
title:"Outbox",note:"the first items that have not arrived yet",children:o($,{items:e,columns:{to:n,method:({method:r})=>r,
state:({error:r})=>r?o(L,{text:r}):"waiting","":({id:r,error:s})=>s&&o(mt,{id:r})}})})}var Pr={workflows:"Runs that the present servers have finished",queues:"Finished jobs that are still stored"};function Sn(){
let{outages:e,others:t,backlogs:n,features:r,isChecking:s}=P();return o(v,{children:[e.length+t.length+n.length===0&&o("\\
div",{id:"problems",class:\`notice is-\${s?"running":"done"}\`,children:o("b",{children:s?"Checking for problems\\u2026":"No\\
 problems."})}),t.length>0&&o(x,{title:"Problems",note:s?"checking for more\\u2026":"",children:o(dt,{id:"problems",problems:t})}),
o(Ue,{backlogs:n}),o("div",{class:"columns features",children:Me.map(i=>o(Nr,{kind:i,features:r.filter(l=>l.kind===i)},i))}),
r.length===0&&o(Ie,{})]})}function Nr({kind:e,features:t}){if(!t[0])return null;let n=Object.keys(t[0].figures);return o(
"section",{id:e,children:o("table",{children:[o("thead",{children:o("tr",{children:[o("th",{children:o("h2",{children:ce(
e)})}),n.map(r=>o("th",{class:"number",title:r.startsWith("done")?Pr[e]:void 0,children:r},r))]})}),o("tbody",{children:t.
map(r=>o("tr",{children:[o("td",{children:[o("a",{href:r.href,children:r.name})," ",r.note&&o(z,{state:r.note})]}),n.map(
s=>o("td",{class:"number",children:o(pt,{feature:r,head:s})},s))]},r.name))})]})})}var $r=["failed","ready","running","delayed","done","cancelled"];function Cn({route:e,feature:t}){let{name:n,figures:r}=t,
{cluster:s}=P(),{stats:i,outbox:l,failed:u=[]}=s.queues?.find(d=>d.name===n)??{},a=Le(t,["failed","ready"])??"done",c={delayed:i?.
delayed,"oldest wait":i&&r.ready?R(i.oldestWait):"","in the outbox":l?.count};return o(v,{children:[o(oe,{route:e,feature:t,
more:c,children:[u.length>0&&o(O,{action:"jobs retry-all",args:[n],note:"Runs that have failed with them need their own \\
retry."}),o(O,{action:i?.paused?"jobs resume":"jobs pause",args:[n]})]}),o(Rr,{route:{...e,state:e.state||a}})]})}function Rr({
route:e}){return o("section",{id:"jobs",children:[o(Ee,{route:e,states:$r}),o(H,{route:e,of:F("ui.jobs",e),empty:\`There \\
are no \${e.state} jobs.\`,columns:{job:({id:t})=>o("a",{class:"id",href:C("queues",e.name,t),children:t}),group:({group:t})=>t,
added:({added:t})=>o(V,{at:t}),run:({parent:t})=>t&&o("a",{href:C("workflows",t.workflow,t.id),children:t.id}),attempts:({
attempts:t})=>t,data:({data:t})=>t&&o(J,{text:t}),result:({result:t})=>t&&o(J,{text:t}),error:({error:t})=>t&&o(L,{text:t}),
handled:({handling:t})=>t==="handled"&&"by its run"}})]})}function Pn({route:e}){let t=F("ui.job",e,!0),n=t.data;return o(
v,{children:[o(G,{route:e,state:n?.cancelled?"cancelled":n?.state,children:[n?.state==="failed"&&o(Be,{route:e,item:n}),
n&&o(O,{action:"jobs remove",args:[e.name,e.id]})]}),o(Q,{of:t}),n&&o(v,{children:[o(B,{facts:{"awaited by":n.parent&&o(
qe,{...n.parent}),failure:n.handling==="handled"&&"handled by the run",key:n.key&&o("a",{href:ne(n.key),children:n.key}),
group:n.group,attempts:n.attempts,priority:n.priority||"",added:o(V,{at:n.added}),due:n.state==="waiting"&&n.due>0&&o(V,
{at:n.due}),started:n.started>0&&o(V,{at:n.started}),ended:n.ended>0&&o(V,{at:n.ended}),worker:n.node&&o(W,{id:n.node})}}),
n.error&&o(x,{title:"Last error",children:o(L,{text:n.error})}),n.failures.length>(n.cancelled?0:1)&&o(x,{id:"failures",
title:"Last failed attempts",children:o($,{items:n.failures.toReversed(),columns:{attempt:([r])=>\`#\${r}\`,ended:([,r])=>o(
V,{at:r}),error:([,,r])=>o(L,{text:r})}})}),o(He,{values:{Data:n.data,Progress:n.progress,Result:n.result}}),!n.parent&&
o(_e,{route:e})]})]})}function Nn({route:e}){let t=F("ui.matches",e),n=P().features.filter(({name:r})=>r.includes(e.filter));return o(v,{children:[
o("h1",{children:["Results for \\u201C",e.filter,"\\u201D"]}),n.length>0&&o(x,{title:"Features",children:o("span",{class:"\\
labels",children:n.map(({name:r,href:s})=>o("a",{href:s,children:r},r))})}),o("section",{id:"matches",children:o(H,{route:e,
of:t,columns:ft,empty:"No object, run or job was found. Enter a whole key or id, the value of a label, or name=value."})})]})}var $n={position:({position:e})=>\`#\${e}\`,time:({time:e})=>o(V,{at:e}),key:({key:e})=>e&&o("a",{href:ne(e),children:e}),data:({
data:e})=>o(J,{text:e})},Rn={lag:({lag:e})=>e,"oldest wait":({lag:e,oldestWait:t})=>e>0?R(t):null,retrying:({retrying:e})=>e,
"dead letters":({failed:e})=>e};function On({name:e}){return P().cluster.topics?.find(t=>t.name===e)?.stats??void 0}function Tn({
route:e,feature:t}){let n=On(e),r={retained:n&&n.end-n.start,size:n&&\`\${q(n.bytes)} of \${q(n.maxBytes)}\`,"kept for":n&&Number.
isFinite(n.maxAge)&&R(n.maxAge)};return o(v,{children:[o(oe,{route:e,feature:t,more:r}),n&&o(x,{id:"consumers",title:"Co\\
nsumers",children:o($,{items:n.consumers,empty:"The topic has no consumers.",columns:{consumer:({name:s})=>o("a",{href:C(
"topics",e.name,s),children:s}),...Rn,"last error":({error:s})=>s&&o(L,{text:s}),"":({name:s,failed:i})=>i>0&&o("a",{href:C(
"topics",e.name,s),children:"Show dead letters"})}})}),o(Or,{route:e})]})}function Or({route:e}){return o(x,{title:"Mess\\
ages",note:"newest first",children:o(H,{route:e,of:F("ui.messages",e),columns:$n,empty:"No messages are retained here."})})}
function Fn({route:e}){let t=On(e)?.consumers.find(({name:s})=>s===e.id),n=Object.entries(Rn).map(([s,i])=>[s,t&&i(t)]),
r=[e.name,e.id,"all"];return o(v,{children:[o(G,{route:e,children:t&&t.failed>0&&o(v,{children:[o(O,{action:"topics retr\\
y",args:r,label:"Retry all"}),o(O,{action:"topics discard",args:r,label:"Discard all"})]})}),o(B,{isLarge:!0,facts:Object.
fromEntries(n)}),t?.error&&o(x,{title:"Last error",children:o(L,{text:t.error})}),o(Tr,{route:e})]})}function Tr({route:e}){
return o(x,{title:"Dead letters",note:"oldest first",children:o(H,{route:e,of:F("ui.letters",e),empty:"There are no dead\\
 letters.",columns:{...$n,attempts:({attempts:t})=>t,error:({error:t})=>o(L,{text:t}),"":({position:t})=>o("span",{class:"\\
actions",children:[o(O,{action:"topics retry",args:[e.name,e.id,\`\${t}\`]}),o(O,{action:"topics discard",args:[e.name,e.id,
\`\${t}\`]})]})}})})}var Fr=.12,Mr={job:"queues",run:"workflows",method:"objects"};function Mn({run:e}){if(e.steps.length===0)return o("p",{class:"\\
soft",children:"No step has begun."});let{stretches:t,placeOf:n}=bn([e.started,...e.steps.flatMap(s=>[s.started,ht(e,s)])]),
r=t.filter(({isFolded:s})=>s);return o("ol",{class:"timeline",children:[o("li",{class:"axis","aria-hidden":"true",children:[
o("span",{}),o("span",{class:"track",children:Lr(t).map(s=>o("i",{class:s.isFolded?"fold":"span",style:_t(s),title:K(s.length)+
(s.isFolded?", not to scale":""),children:s.width>=Fr&&K(s.length)},s.from))})]}),e.steps.map(s=>{let{name:i,kind:l,state:u,
started:a,child:c,result:d,error:p}=s,g=n(a),f=n(ht(e,s))-g;return o("li",{children:[o("span",{children:[o("b",{children:i}),
" ",o("small",{children:l!=="do"&&l})]}),o("span",{class:"track",children:[r.map(m=>o("i",{class:"fold",style:_t(m)},m.from)),
o("i",{class:\`bar is-\${Vr(s)}\`,style:_t({left:g,width:f}),title:\`Began \${new Date(a).toLocaleString()}\`})]}),o("div",{children:[
c&&o("a",{class:"child",href:C(Mr[c.kind],c.name,c.id),children:c.kind==="method"?\`\${c.method}() of \${c.name} / \${c.id}\`:
\`\${c.kind} of \${c.name}\`}),o("span",{class:u==="failed"?"bad":"soft",children:o(U,{parts:[Ar(e,s)]})}),!s.isTimedOut&&o(
J,{text:d}),p&&(p.stack||u!=="failed")&&o("details",{children:[o("summary",{class:"soft",children:"Last error"}),o("pre",
{children:p.stack||p.message})]})]})]},\`\${l} \${i}\`)})]})}function ht(e,{ended:t}){return t??e.ended??e.now}function _t({
left:e,width:t}){return{left:\`\${100*e}%\`,width:\`\${100*t}%\`}}function Vr({kind:e,state:t}){return e==="do"?t==="waiting"?
"retried":t:t==="done"&&e!=="call"?"waited":t}function Lr(e){let t=[];for(let n of e){let r=t.at(-1);if(!r||r.isFolded||
n.isFolded)t.push(n);else{let s=r.length+n.length;t.splice(-1,1,{...r,length:s,width:r.width+n.width})}}return t}function Ar(e,t){
let{kind:n,state:r,attempts:s,due:i,error:l,isTimedOut:u}=t,a=K(ht(e,t)-t.started),c=i===null?"":i>=e.now?\`in \${K(i-e.now)}\`:
\`\${K(e.now-i)} ago\`;if(t.isRefused)return"refused by the cancel, as it is not shielded";if(r==="cancelled")return\`cancel\\
led after \${a}\`;if(n==="patched")return"took the new branch";if(n==="sleep")return c?\`ends \${c}\`:a;if(n==="waitFor")return r===
"waiting"?c?\`times out \${c}\`:\`waits for \${a}\`:\`\${u?"timed out":"received"} after \${a}\`;if(n==="call"&&r==="waiting")return c?
\`times out \${c}\`:\`waits for \${a}\`;let d=l?\`: \${l.message}\`:"",p=s>1?\`\${s} attempts\`:"";return r==="failed"?\`failed\${p&&\`\\
 after \${p}\`}\${d}\`:r==="done"?p?\`\${a}, \${p}\`:a:r==="running"?\`\${p?\`attempt \${s}, \`:""}runs for \${a}\`:c?\`attempt \${s+1} \${c}\${d}\`:
"interrupted"}var Vn=["failed","blocked","overdue"];function Ln({route:e,feature:t}){let n=Le(t,Vn)??"running",r={...e,state:e.state||
n},s=F("ui.runs",{...r,workflow:r.name}),i=l=>C("workflows",r.name,l);return o(v,{children:[o(oe,{route:r,feature:t}),o(
"section",{id:"runs",children:[o("div",{class:"filters",children:[o(Ee,{route:r,states:[...Vn,"running","done","cancelle\\
d"]}),o(me,{id:"filter",label:"Id of a run, or label=value",text:r.filter,to:l=>!l||l.includes("=")?te(r,{filter:l}):i(l)})]}),
o(H,{route:r,of:s,empty:\`There are no \${r.filter&&"such "}\${r.state} runs.\`,columns:{run:({id:l})=>o("a",{href:i(l),children:l}),
started:({started:l})=>o(V,{at:l}),took:({started:l,ended:u})=>u!==null&&K(u-l),due:({due:l})=>l!==null&&o(V,{at:l}),labels:({
labels:l=[]})=>l.length>0&&o(re,{labels:l}),error:({error:l})=>l!==null&&o(L,{text:l.message}),handled:({handling:l})=>l===
"handled"&&"by its parent","refused steps":({refused:l})=>l??!1}})]})]})}function An({route:e}){let t=F("ui.run",{...e,workflow:e.
name},!0),n=t.data,{labels:r=[],error:s}=n??{};return o(v,{children:[o(G,{route:e,state:n?.state,children:n&&o(Er,{route:e,
run:n})}),o(Q,{of:t}),n&&o(v,{children:[o(B,{facts:{parent:n.parent&&o(qe,{...n.parent}),failure:n.handling==="handled"&&
"handled by the parent",started:o(V,{at:n.started}),[n.ended===null?"open for":"took"]:K((n.ended??n.now)-n.started),labels:r.
length>0&&o(re,{labels:r})}}),s&&o(x,{title:"Error",children:o(L,{text:[s.message,s.stack].filter(Boolean).join(\`

\`)})}),o(x,{id:"timeline",title:"Steps",note:n.omitted>0?\`"devts workflows show" has \${M(n.omitted,"more step")}\`:"",children:o(
Mn,{run:n})}),o(He,{values:{Input:n.input,Progress:n.progress,Result:n.result}}),o(_e,{route:e},n.state)]})]})}function Er({
route:e,run:t}){let n=[e.name,e.id],r=t.steps.find(({kind:s,state:i})=>s==="waitFor"&&i==="waiting");return o(v,{children:[
(t.state==="failed"||t.state==="blocked"||!!t.refused)&&o(Be,{route:e,item:t}),t.ended===null&&o(O,{action:"workflows se\\
nd",args:n,suggested:[r?.name.replace(/#\\d+$/,"")??""]}),(t.ended===null||t.state==="failed")&&t.handling!=="handled"&&o(
O,{action:"workflows cancel",args:n}),o(O,{action:"workflows remove",args:n,note:hn(t)})]})}var Ir={workflows:[Ln,An],queues:[Cn,Pn],topics:[Tn,Fn],objects:[kn,xn]};function En({status:e,error:t,route:n}){let{cluster:r,
outages:s,others:i}=e,[l,u]=D(null),[a,c]=D(null),[d,p]=D(0),g=JSON.stringify([n.page,n.name,n.id]),f=n.page==="search"?
n.filter:"",m=s.length+i.length;ee(()=>{document.title=[f,n.id,n.name,r.cluster,"devts"].filter(Boolean).join(" \\u2013 "),
c(null),u(null),document.querySelector("main")?.focus({preventScroll:!0})},[g,f]),ee(()=>{l&&c(null)},[l]),ee(()=>{scrollTo(
0,0)},[g,n.after]);function h(_){c(_),p(y=>y+1)}return o(lt.Provider,{value:{...e,changes:d,propose:u},children:[o("head\\
er",{children:[o("b",{children:r.cluster}),o("nav",{class:"tabs","aria-label":"Main",children:[o("a",{href:"#/","aria-cu\\
rrent":n.page!=="nodes",children:["Application"," ",m>0&&o("span",{class:"badge is-failed",title:"Problems",children:m})]}),
o("a",{href:"#/nodes","aria-current":n.page==="nodes",children:"Nodes"})]}),o(me,{id:"search",label:"Search a key, an id\\
 or a label",text:f,to:_=>_?ne(_):"#/"})]}),o("main",{tabIndex:-1,children:[t&&o("p",{id:"status",class:"notice is-faile\\
d",role:"alert",children:t}),o(wn,{}),o(jr,{route:n},g)]}),o("footer",{children:["Seen from ",o(W,{id:r.self}),!r.canRetry&&
". Read-only: for actions, pass allowActions: true to inspect()."]}),o("p",{id:"result",role:"status",children:a&&o("spa\\
n",{class:\`notice is-\${a.state}\`,children:a.text})}),l&&o(yn,{proposal:l,onClose:()=>u(null),onOutcome:h})]})}function jr({
route:e}){let{features:t}=P(),{page:n,name:r,id:s}=e;if(n==="nodes")return o(Ie,{});if(n==="search")return o(Nn,{route:e});
let i=Me.find(c=>c===n);if(!i||!r)return o(Sn,{});let[l,u]=Ir[i];if(s)return o(u,{route:e});let a=t.find(c=>c.kind===i&&
c.name===r)??{kind:i,name:r,href:"",note:"no figures",figures:{},reports:[]};return o(l,{route:e,feature:a})}function In(e,t){let n=e.nodes.every(({member:r,view:s})=>s||r==="failed");return[...Ur(e),...n?t.flatMap(Dr):[],...t.filter(
({reports:r})=>r.length>0).flatMap(Wr)]}function Dr({kind:e,name:t,href:n,reports:r}){let s=E(r,u=>u.waiting),i=r.some(({
owned:u,ownerless:a})=>u+a>0);if(e!=="objects"||s===0||i)return[];let l=\` has no owner, and \${M(s,"waiting call")}\`;return[
{isSevere:!0,symptom:"unavailable",parts:[{name:t,href:n},l]}]}function Wr({name:e,href:t,reports:n}){let r=[],s=Math.max(
...n.map(a=>a.partitions)),i=(a,c,...d)=>{if(c===0)return;let p=s>1?\`, \${c} of \${s} partitions\`:"";r.push({isSevere:a!==
"replicas",...a&&{symptom:a,transient:\`\${a} \${e}\`},parts:[{name:e,href:t},\`\${p}: \`,...d]})},l=n.reduce((a,c)=>c.ownerless>
a.ownerless?c:a);i("unavailable",l.ownerless,"no owner answers ",{node:l.id},", so calls wait");for(let{id:a,blocked:c}of n)
i("unavailable",c,{node:a}," does not reach a majority of the replicas, so calls wait");n.some(({isFrozen:a})=>a)&&i(void 0,
s,"frozen by a move or an unfinished restore, so calls are refused"),i("replicas",E(n,a=>a.underReplicated),"fewer repli\\
cas than configured");let u=E(n,a=>a.stuck);if(u>0){let a=\`: \${M(u,"published item")} \${u===1?"does":"do"} not arrive\`;r.
push({isSevere:!0,symptom:"delay",parts:[{name:e,href:t},a]})}return r}function Ur({nodes:e}){let t=Math.max(1,...e.map(
({view:l})=>l?.missingVoters??0)),[n,...r]=e.filter(({view:l})=>l?.missingVoters===t);if(n===void 0)return[];let i=\`\${r.
length>0?\` and \${M(r.length,"more node")}\`:""} cannot reach \${M(t,"voter")}, so the cluster tolerates fewer failures\`;return[
{isSevere:!1,symptom:"replicas",parts:[{node:n.id},i]}]}var Br=9e4,qr=5e3,Hr=15e3,gt=3;function Dn(e){let t=e.slice(0,gt).map(n=>({node:n}));return e.length>gt&&t.push(\`\${e.length-
gt} more\`),t.flatMap((n,r)=>r===0?[n]:[r===t.length-1?" and ":", ",n])}function Kr({nodes:e,known:t=[]}){let n=e.flatMap(
({id:u,view:a})=>a?.isDatabaseDown?[{id:u,...a}]:[]);if(n.length===0)return null;let r=e.some(({view:u})=>u&&!u.isDatabaseDown&&
["web","worker"].includes(u.profile.role)),s=Math.max(...n.map(({outageTime:u})=>u)),i=n.find(u=>u.databaseError)?.databaseError,
l=t.filter(({goneFor:u})=>(u??0)>s+qr);return{kind:"database",isSevere:!0,title:[...r||n.length===1?[...Dn(n.map(({id:u})=>u)),
" cannot use the database"]:["No server can use the database"],s>0?\`, for \${R(s)} now\`:""],details:[i??"The last warning\\
s have the cause."],explains:({symptom:u,node:a})=>u!==void 0&&!l.some(({id:c})=>c===a)}}function zr({nodes:e,known:t=[]}){
let n=new Map(t.map(({id:a,role:c})=>[a,c])),r=Wn(e),s=e.filter(({id:a})=>!r.includes(a));if(!(s.some(({id:a})=>n.get(a)===
"web")&&s.every(({id:a,view:c})=>n.get(a)==="web"||n.get(a)==="server"&&c?.objects.every(d=>!d.owned))))return null;let[
l]=t.flatMap(({id:a,role:c,goneFor:d})=>c==="worker"&&d!==null?[{id:a,goneFor:d}]:[]).sort((a,c)=>a.goneFor-c.goneFor),u=l&&
r.includes(l.id)?"failed":"left";return{kind:"workers",isSevere:!0,title:["No worker is running"],details:[...l?["The la\\
st one, ",{node:l.id},\`, \${u} \${R(l.goneFor)} ago. \`]:[],"Web nodes own no keys, so calls, jobs, messages and runs wait.\\
 Start a server without callOnly."],explains:({symptom:a,node:c})=>a==="link"?r.some(d=>d===c&&n.get(d)!=="web"):a!==void 0}}
function Wn(e){let t=e.flatMap(({view:n})=>n??[]);return e.filter(({id:n,member:r,view:s})=>s===null&&(r==="failed"||r===
"suspect"||t.length>0&&t.every(({lost:i})=>i.some(l=>l.id===n)))).map(({id:n})=>n)}function jn(e,t){let n=e.find(r=>r.id===
t)?.address;return e.find(r=>n&&r.address===n&&r.id!==t&&r.goneFor===null)}function Jr(e,t,n){let r=new Set(n.map(l=>jn(
t,l)?.id)),s=n.filter(l=>!jn(t,l)).map(l=>({id:l,...t.find(u=>u.id===l)})).sort((l,u)=>(u.goneFor??0)-(l.goneFor??0)),i=[
...e.flatMap(({id:l,view:u})=>u?{id:l,role:t.find(a=>a.id===l)?.role,age:u.uptime,goneFor:-1}:[]),...s.map(l=>({...l,age:l.
joinedFor??1/0}))].sort((l,u)=>u.age-l.age);return s.filter(({role:l,goneFor:u})=>{if(typeof u!="number")return!0;let a=i.
find(c=>!r.has(c.id)&&c.age<u+Hr&&(c.goneFor??0)<u&&(!l||!c.role||c.role===l));return r.add(a?.id),!a}).map(({id:l})=>l)}
function Gr({nodes:e,known:t=[]},n,r){if(n.length===0)return null;let s=Jr(e,t,n),i=s.length>0?s:n,l=i.map(_=>t.find(y=>y.
id===_)?.goneFor),u=Math.min(...l.map(_=>_??0)),a=e.every(({id:_,member:y})=>y==="failed"||!n.includes(_)),c=_=>r.some(({
symptom:y})=>y===_),d=u<Br,p=!c("replicas")&&s.length===0,g=c("unavailable")&&(d&&s.length>0||c("replicas")),f=e.flatMap(
({view:_})=>_?.lost??[]).find(({id:_})=>s.includes(_))?.why,m=a?\` failed\${u>0?\` \${R(u)} ago\`:""}\`:\` \${i.length===1?"does":
"do"} not answer\`,h=g?"Calls wait.":a&&!c("unavailable")?"The other nodes continue.":"";return{kind:"nodes",isSevere:g||
!a,isRepaired:p,isOver:a&&!d&&!c("replicas"),title:[...Dn(i),m],details:[f?\`\${f.replace("cannot be dialled: ","")}. \`:"",
h],explains:({symptom:_,node:y=""})=>_==="link"?n.includes(y):_==="replicas"||_==="loss"&&d&&!p||_!==void 0&&g}}function Un(e,t){
let n=Kr(e)??zr(e),r=Wn(e.nodes).filter(u=>!n?.explains({isSevere:!0,parts:[],symptom:"link",node:u})),s=Gr(e,r,t.filter(
u=>!n?.explains(u))),i=t,l=[];for(let u of[n,s].filter(a=>a!==null)){let a=i.filter(u.explains);if(i=i.filter(c=>!a.includes(
c)),!u.isRepaired)if(u.isOver){let c=[...u.title,": ",...u.details];i=[...i,{isSevere:!1,parts:c}]}else l.push({...u,results:a})}
return{outages:l,others:i}}var Ke=class{#e=new Map;#t=new Map;#n=0;next(t){[this.#e,this.#t,this.#n]=[this.#t,new Map,t]}of(t,n,r=this.#n){let s=JSON.
stringify(t),i=this.#e.get(s)??[],l=i.at(-1),a=l&&(n<l[1]||r<l[0])?[]:i.filter(d=>d===l||r-d[0]<=1e4);this.#t.set(s,[...a,
[r,n]]);let[c]=a;return c&&r>c[0]?(n-c[1])*1e3/(r-c[0]):null}};function Bn(e,t){let{compare:n}=new Intl.Collator("en",{numeric:!0}),r=e.nodes.map(({view:u,...a})=>({...a,view:u&&{...u,
lost:u.lost.filter(({id:c})=>!de(c))}})),s=r.filter(({id:u,view:a})=>!de(u)||u===e.self&&r.some(c=>c.member==="alive"&&a?.
lost.some(d=>d.id===c.id))).sort((u,a)=>n(t(u.id),t(a.id))),i=r.map(u=>s.indexOf(u)),l=e.links.flatMap(([u,a,...c])=>{let[
d=-1,p=-1]=[i[u],i[a]];return d<0||p<0?[]:[[d,p,...c]]});return{...e,nodes:s,links:l}}var qn=["growing","stuck","shrinking","paused"];function Qr(e,t){let n=e.filter(([i])=>i<=13e4&&i>=1e4),r=n.findLast(([i])=>i>=
3e4)??n[0];if(r&&r[1]>t)return n.reduce((i,l)=>l[1]>=i[1]?l:i);if(n.findLast(([i])=>i>=5e4)?.[1]!==t)return n.findLast(([
,i])=>i<=t/20)??n[0]}function Xr(e,t){let{count:n,wait:r,past:s}=e;if(n===null)return[];let[i,l]=Qr(s,n)??[0,n],u=n-l;if(r!==
null&&r<(u>0?15e3:6e4))return[];let a=t?"paused":u>0?"growing":u<0?"shrinking":"stuck";return[{...e,count:n,state:a,change:u,
within:i}]}function Hn({trends:e=[],queues:t=[]}){let n=({kind:r,name:s})=>r==="queue"&&t.some(i=>i.name===s&&i.stats?.paused);
return e.flatMap(r=>Xr(r,n(r))).sort((r,s)=>qn.indexOf(r.state)-qn.indexOf(s.state))}var Zr=6e5;function Kn({nodes:e,queues:t=[],topics:n=[],workflows:r=[],unused:s=[]}){let i=[...t.map(({outbox:u})=>u?.problem),
...n.map(({outboxProblem:u})=>u),...r.map(({outbox:u})=>u)],l=e.flatMap(({view:u})=>u?.oldSnapshot??[]).slice(0,1);return[
...i.flatMap(u=>u?[{isSevere:!0,symptom:"delay",parts:[ce(u)]}]:[]),...[...s,...l].map(u=>({isSevere:!1,parts:[ce(u)]})),
...r.flatMap(to),...t.flatMap(Yr),...n.flatMap(eo)]}function yt(e,t){let n=[\`The \${e} \`,{name:t,href:C(\`\${e}s\`,t)}," doe\\
s not answer"];return[{isSevere:!0,symptom:"unavailable",transient:\`silent \${t}\`,parts:n}]}function Yr({name:e,counts:t,
outbox:n}){if(n?.isOrphaned)return[];if(t===null)return yt("queue",e);let r=t.failed??0,s=C("queues",e,"",{state:"failed"}),
i=["The queue ",{name:e,href:s},\` has \${M(r,"failed job")}\`];return r>0?[{isSevere:!1,parts:i,transient:\`failed \${e}\`}]:
[]}function eo({name:e,hasServer:t,stats:n}){if(!n)return t?yt("topic",e):[];let r=[];for(let s of n.consumers){let i={name:s.
name,href:C("topics",e,s.name)},l=(c,d)=>r.push({isSevere:c,parts:["The consumer ",i," of ",{name:e,href:C("topics",e)},
d]}),u=Math.floor(100*s.bytes/n.maxBytes),a=s.error?"":"; start or add workers, or remove it";u>=50?l(!0,\` needs \${u} % \\
of maxBytes, and publishing fails at 100 %\${a}\`):s.oldestWait>=Zr&&l(!1,\` is \${R(s.oldestWait)} behind\${a}\`),s.failed>0&&
l(!1,\` has \${M(s.failed,"dead letter")}\`)}return r}function to({name:e,hasServer:t,health:n}){if(!n)return yt("workflow",
e);let r=t?"start servers that execute runs, or add some":"no server has it",s={blocked:": its code no longer matches th\\
e stored steps. Roll the deploy back, or fix it",failed:"",overdue:\`, for up to \${R(n.delay)}: \${r}\`};return["blocked","\\
failed","overdue"].filter(i=>n[i]>0).map(i=>({isSevere:i!=="failed",parts:["The workflow ",{name:e,href:C("workflows",e,
"",{state:i})},\` has \${M(n[i],\`\${i} run\`)}\${s[i]}\`],...i==="overdue"&&{symptom:"delay"},...i==="failed"&&{transient:\`fai\\
led \${e}\`}}))}var zn=5e3,ze=class{#e=new Ke;#t=new Ve;#n=[];#r=new Map;#o=null;add(t,n){let r=this.#e;r.next(n);let s=un(t.known??[]),
i=Bn(t,y=>s.get(y)??be(y)),l=_n(i,r),u=nn(i,r),a=this.#n=on(i,this.#n),c=this.#t.add(i,n),d=i.nodes.map(({id:y,view:b})=>{
let w=k=>b&&r.of([k,y],b.counters[k]??0,b.uptime);return{sent:w("sent"),received:w("received")}}),p=[...Zt(i),...In(i,l),
...Kn(i),...Yt(i),...en(i),...rn(u),...sn(a),...tn(c)].sort((y,b)=>Number(b.isSevere)-Number(y.isSevere)),{outages:g,others:f}=Un(
i,p),m=Hn(i),h=this.#s(f,n),_=this.#o??=n;return{outages:g,others:h,isChecking:n-_<zn&&[...this.#r.values()].includes(_),
cluster:i,names:s,features:l,backlogs:m,events:u,states:a,troubles:c,traffic:d}}#s(t,n){let r=this.#r,s=this.#r=new Map;
return t.filter(({transient:i})=>{if(i===void 0)return!0;let l=r.get(i)??n;return s.set(i,l),n-l>=zn})}};var no=3e4,ro=document.body.appendChild(document.createElement("div")),oo=new ze,Je=null,Ge="";function bt(){Vt(Je?o(En,
{status:Je,error:Ge,route:Qt(location.hash)}):o("main",{id:"status",children:Ge||"Connecting\\u2026"}),ro)}async function Jn(){
let e=1e3;if(!document.hidden)try{let t=AbortSignal.timeout(no),n=JSON.parse(await pe("cluster",{signal:t}));Je&&(e=Math.
max(e,n.nodes.length*20)),[Je,Ge]=[oo.add(n,performance.now()),""]}catch(t){Ge=\`The server does not answer: \${we(t)}; re\\
trying\`}setTimeout(Jn,e),bt()}addEventListener("hashchange",bt);addEventListener("keydown",e=>{let t=document.getElementById(
"search");e.key!=="/"||!t||e.target instanceof HTMLInputElement||(e.preventDefault(),t.focus())});bt();Jn();})();
`;
