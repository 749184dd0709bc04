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
(()=>{var Pe,S,Ct,Xn,ee,kt,Nt,Pt,Qe,ve,_e,Ot,et,Xe,Ze,Rt,Se={},Ce=[],Zn=/acit|ex(?:s|g|n|p|$)|rph|grid|ows|mnc|ntw|ine[ch]|zoo|^ord|itera/i,
Oe=Array.isArray;function Z(e,t){for(var n in t)e[n]=t[n];return e}function tt(e){e&&e.parentNode&&e.parentNode.removeChild(
e)}function Yn(e,t,n){var r,s,a,u={};for(a in t)a=="key"?r=t[a]:a=="ref"?s=t[a]:u[a]=t[a];if(arguments.length>2&&(u.children=
arguments.length>3?Pe.call(arguments,2):n),typeof e=="function"&&e.defaultProps!=null)for(a in e.defaultProps)u[a]===void 0&&
(u[a]=e.defaultProps[a]);return ke(e,u,r,s,null)}function ke(e,t,n,r,s){var a={type:e,props:t,key:n,ref:r,__k:null,__:null,
__b:0,__e:null,__c:null,constructor:void 0,__v:s??++Ct,__i:-1,__u:0};return s==null&&S.vnode!=null&&S.vnode(a),a}function w(e){return e.children}function xe(e,t){this.props=e,this.context=t}function ae(e,t){if(t==null)return e.__?ae(
e.__,e.__i+1):null;for(var n;t<e.__k.length;t++)if((n=e.__k[t])!=null&&n.__e!=null)return n.__e;return typeof e.type=="f\\
unction"?ae(e):null}function er(e){if(e.__P&&e.__d){var t=e.__v,n=t.__e,r=[],s=[],a=Z({},t);a.__v=t.__v+1,S.vnode&&S.vnode(
a),nt(e.__P,a,t,e.__n,e.__P.namespaceURI,32&t.__u?[n]:null,r,n??ae(t),!!(32&t.__u),s),a.__v=t.__v,a.__.__k[a.__i]=a,Vt(r,
a,s),t.__e=t.__=null,a.__e!=n&&$t(a)}}function $t(e){if((e=e.__)!=null&&e.__c!=null)return e.__e=e.__c.base=null,e.__k.some(
function(t){if(t!=null&&t.__e!=null)return e.__e=e.__c.base=t.__e}),$t(e)}function Ye(e){(!e.__d&&(e.__d=!0)&&ee.push(e)&&
!Ne.__r++||kt!=S.debounceRendering)&&((kt=S.debounceRendering)||Nt)(Ne)}function Ne(){try{for(var e,t=1;ee.length;)ee.length>
t&&ee.sort(Pt),e=ee.shift(),t=ee.length,er(e)}finally{ee.length=Ne.__r=0}}function Tt(e,t,n,r,s,a,u,c,i,l,f){var p,d,h,_,
g,m,y=r&&r.__k||Ce,b=t.length;for(i=tr(n,t,y,i,b),p=0;p<b;p++)(h=n.__k[p])!=null&&(d=h.__i!=-1&&y[h.__i]||Se,h.__i=p,m=nt(
e,h,d,s,a,u,c,i,l,f),_=h.__e,h.ref&&d.ref!=h.ref&&(d.ref&&rt(d.ref,null,h),f.push(h.ref,h.__c||_,h)),g==null&&_!=null&&(g=
_),4&h.__u?(i=Ft(h,i,e),d.__e&&(d.__e=null)):typeof h.type=="function"&&m!==void 0?i=m:_&&(i=_.nextSibling),h.__u&=-7);return n.
__e=g,i}function tr(e,t,n,r,s){var a,u,c,i,l,f=n.length,p=f,d=0;for(e.__k=new Array(s),a=0;a<s;a++)(u=t[a])!=null&&typeof u!=
"boolean"&&typeof u!="function"?(typeof u=="string"||typeof u=="number"||typeof u=="bigint"||u.constructor==String?u=e.__k[a]=
ke(null,u,null,null,null):Oe(u)?u=e.__k[a]=ke(w,{children:u},null,null,null):u.constructor===void 0&&u.__b>0?u=e.__k[a]=
ke(u.type,u.props,u.key,u.ref?u.ref:null,u.__v):e.__k[a]=u,i=a+d,u.__=e,u.__b=e.__b+1,c=null,(l=u.__i=nr(u,n,i,p))!=-1&&
(p--,(c=n[l])&&(c.__u|=2)),c==null||c.__v==null?(l==-1&&(s>f?d--:s<f&&d++),typeof u.type!="function"&&(u.__u|=4)):l!=i&&
(l==i-1?d--:l==i+1?d++:(l>i?d--:d++,u.__u|=4))):e.__k[a]=null;if(p)for(a=0;a<f;a++)(c=n[a])!=null&&(2&c.__u)==0&&(c.__e==
r&&(r=ae(c)),At(c,c));return r}function Ft(e,t,n){var r,s;if(typeof e.type=="function"){for(r=e.__k,s=0;r&&s<r.length;s++)
r[s]&&(r[s].__=e,t=Ft(r[s],t,n));return t}e.__e!=t&&(t&&e.type&&!t.parentNode&&(t=ae(e)),t=n.insertBefore(e.__e,t||null));
do t=t&&t.nextSibling;while(t!=null&&t.nodeType==8);return t}function nr(e,t,n,r){var s,a,u,c=e.key,i=e.type,l=t[n],f=l!=null&&(2&l.__u)==0;if(l===null&&c==null||f&&c==l.key&&i==l.type)
return n;if(r>(f?1:0)){for(s=n-1,a=n+1;s>=0||a<t.length;)if((l=t[u=s>=0?s--:a++])!=null&&(2&l.__u)==0&&c==l.key&&i==l.type)
return u}return-1}function xt(e,t,n){t[0]=="-"?e.setProperty(t,n??""):e[t]=n==null?"":typeof n!="number"||Zn.test(t)?n:n+
"px"}function we(e,t,n,r,s){var a,u;e:if(t=="style")if(typeof n=="string")e.style.cssText=n;else{if(typeof r=="string"&&
(e.style.cssText=r=""),r)for(t in r)n&&t in n||xt(e.style,t,"");if(n)for(t in n)r&&n[t]==r[t]||xt(e.style,t,n[t])}else if(t[0]==
"o"&&t[1]=="n")a=t!=(t=t.replace(Ot,"$1")),u=t.toLowerCase(),t=u in e||t=="onFocusOut"||t=="onFocusIn"?u.slice(2):t.slice(
2),e.l||(e.l={}),e.l[t+a]=n,n?r?n[_e]=r[_e]:(n[_e]=et,e.addEventListener(t,a?Ze:Xe,a)):e.removeEventListener(t,a?Ze:Xe,a);else{
if(s=="http://www.w3.org/2000/svg")t=t.replace(/xlink(H|:h)/,"h").replace(/sName$/,"s");else if(t!="width"&&t!="height"&&
t!="href"&&t!="list"&&t!="form"&&t!="tabIndex"&&t!="download"&&t!="rowSpan"&&t!="colSpan"&&t!="role"&&t!="popover"&&t in
e)try{e[t]=n??"";break e}catch{}typeof n=="function"||(n==null||n===!1&&t[4]!="-"?e.removeAttribute(t):e.setAttribute(t,
t=="popover"&&n==1?"":n))}}function St(e){return function(t){if(this.l){var n=this.l[t.type+e];if(t[ve]==null)t[ve]=et++;else if(t[ve]<
n[_e])return;return n(S.event?S.event(t):t)}}}function nt(e,t,n,r,s,a,u,c,i,l){var f,p,d,h,_,g,m,y,b,C,F,M,Y,vt,be,Ge,z=t.
type;if(t.constructor!==void 0)return null;128&n.__u&&(i=!!(32&n.__u),a=[c=t.__e=n.__e]),(f=S.__b)&&f(t);e:if(typeof z==
"function"){p=u.length;try{if(b=t.props,C=z.prototype&&z.prototype.render,F=(f=z.contextType)&&r[f.__c],M=f?F?F.props.value:
f.__:r,n.__c?y=(d=t.__c=n.__c).__=d.__E:(C?t.__c=d=new z(b,M):(t.__c=d=new xe(b,M),d.constructor=z,d.render=or),F&&F.sub(
d),d.state||(d.state={}),d.__n=r,h=d.__d=!0,d.__h=[],d._sb=[]),C&&d.__s==null&&(d.__s=d.state),C&&z.getDerivedStateFromProps!=
null&&(d.__s==d.state&&(d.__s=Z({},d.__s)),Z(d.__s,z.getDerivedStateFromProps(b,d.__s))),_=d.props,g=d.state,d.__v=t,h)C&&
z.getDerivedStateFromProps==null&&d.componentWillMount!=null&&d.componentWillMount(),C&&d.componentDidMount!=null&&d.__h.
push(d.componentDidMount);else{if(C&&z.getDerivedStateFromProps==null&&b!==_&&d.componentWillReceiveProps!=null&&d.componentWillReceiveProps(
b,M),t.__v==n.__v||!d.__e&&d.shouldComponentUpdate!=null&&d.shouldComponentUpdate(b,d.__s,M)===!1){t.__v!=n.__v&&(d.props=
b,d.state=d.__s,d.__d=!1),t.__e=n.__e,t.__k=n.__k,t.__k.some(function(ce){ce&&(ce.__=t)}),Ce.push.apply(d.__h,d._sb),d._sb=
[],d.__h.length&&u.push(d),c=ae(n);break e}d.componentWillUpdate!=null&&d.componentWillUpdate(b,d.__s,M),C&&d.componentDidUpdate!=
null&&d.__h.push(function(){d.componentDidUpdate(_,g,m)})}if(d.context=M,d.props=b,d.__P=e,d.__e=!1,Y=S.__r,vt=0,C)d.state=
d.__s,d.__d=!1,Y&&Y(t),f=d.render(d.props,d.state,d.context),Ce.push.apply(d.__h,d._sb),d._sb=[];else do d.__d=!1,Y&&Y(t),
f=d.render(d.props,d.state,d.context),d.state=d.__s;while(d.__d&&++vt<25);d.state=d.__s,d.getChildContext!=null&&(r=Z(Z(
{},r),d.getChildContext())),C&&!h&&d.getSnapshotBeforeUpdate!=null&&(m=d.getSnapshotBeforeUpdate(_,g)),be=f!=null&&f.type===
w&&f.key==null?Lt(f.props.children):f,c=Tt(e,Oe(be)?be:[be],t,n,r,s,a,u,c,i,l),d.base=t.__e,t.__u&=-161,d.__h.length&&u.
push(d),y&&(d.__E=d.__=null)}catch(ce){if(u.length=p,t.__v=null,i||a!=null){if(ce.then){for(t.__u|=i?160:128;c&&c.nodeType==
8&&c.nextSibling;)c=c.nextSibling;a!=null&&(a[a.indexOf(c)]=null),t.__e=c}else if(a!=null)for(Ge=a.length;Ge--;)tt(a[Ge])}else
t.__e=n.__e;t.__k==null&&(t.__k=n.__k||[]),ce.then||Mt(t),S.__e(ce,t,n)}}else a==null&&t.__v==n.__v?(t.__k=n.__k,t.__e=n.
__e):c=t.__e=rr(n.__e,t,n,r,s,a,u,i,l);return(f=S.diffed)&&f(t),128&t.__u?void 0:c}function Mt(e){e&&(e.__c&&(e.__c.__e=
!0),e.__k&&e.__k.some(Mt))}function Vt(e,t,n){for(var r=0;r<n.length;r++)rt(n[r],n[++r],n[++r]);S.__c&&S.__c(t,e),e.some(
function(s){try{e=s.__h,s.__h=[],e.some(function(a){a.call(s)})}catch(a){S.__e(a,s.__v)}})}function Lt(e){return typeof e!=
"object"||e==null||e.__b>0?e:Oe(e)?e.map(Lt):e.constructor!==void 0?null:Z({},e)}function rr(e,t,n,r,s,a,u,c,i){var l,f,
p,d,h,_,g,m=n.props||Se,y=t.props,b=t.type;if(b=="svg"?s="http://www.w3.org/2000/svg":b=="math"?s="http://www.w3.org/199\\
8/Math/MathML":s||(s="http://www.w3.org/1999/xhtml"),a!=null){for(l=0;l<a.length;l++)if((h=a[l])&&"setAttribute"in h==!!b&&
(b?h.localName==b:h.nodeType==3)){e=h,a[l]=null;break}}if(e==null){if(b==null)return document.createTextNode(y);e=document.
createElementNS(s,b,y.is&&y),c&&(S.__m&&S.__m(t,a),c=!1),a=null}if(b==null)m===y||c&&e.data==y||(e.data=y);else{if(a=b==
"textarea"&&y.defaultValue!=null?null:a&&Pe.call(e.childNodes),!c&&a!=null)for(m={},l=0;l<e.attributes.length;l++)m[(h=e.
attributes[l]).name]=h.value;for(l in m)h=m[l],l=="dangerouslySetInnerHTML"?p=h:l=="children"||l in y||l=="value"&&"defa\\
ultValue"in y||l=="checked"&&"defaultChecked"in y||we(e,l,null,h,s);for(l in y)h=y[l],l=="children"?d=h:l=="dangerouslyS\\
etInnerHTML"?f=h:l=="value"?_=h:l=="checked"?g=h:c&&typeof h!="function"||m[l]===h||we(e,l,h,m[l],s);if(f)c||p&&(f.__html==
p.__html||f.__html==e.innerHTML)||(e.innerHTML=f.__html),t.__k=[];else if(p&&(e.innerHTML=""),Tt(t.type=="template"?e.content:
e,Oe(d)?d:[d],t,n,r,b=="foreignObject"?"http://www.w3.org/1999/xhtml":s,a,u,a?a[0]:n.__k&&ae(n,0),c,i),a!=null)for(l=a.length;l--;)
tt(a[l]);c&&b!="textarea"||(l="value",b=="progress"&&_==null?e.removeAttribute("value"):_!=null&&(_!==e[l]||b=="progress"&&
!_||b=="option"&&_!=m[l])&&we(e,l,_,m[l],s),l="checked",g!=null&&g!=e[l]&&we(e,l,g,m[l],s))}return e}function rt(e,t,n){
try{if(typeof e=="function"){var r=typeof e.__u=="function";r&&e.__u(),r&&t==null||(e.__u=e(t))}else e.current=t}catch(s){
S.__e(s,n)}}function At(e,t,n){var r,s;if(S.unmount&&S.unmount(e),(r=e.ref)&&(r.current&&r.current!=e.__e||rt(r,null,t)),
(r=e.__c)!=null){if(r.componentWillUnmount)try{r.componentWillUnmount()}catch(a){S.__e(a,t)}r.base=r.__P=r.__n=null}if(r=
e.__k)for(s=0;s<r.length;s++)r[s]&&At(r[s],t,n||typeof e.type!="function");n||tt(e.__e),e.__c=e.__=e.__e=void 0}function or(e,t,n){
return this.constructor(e,n)}function Et(e,t,n){var r,s,a,u;t==document&&(t=document.documentElement),S.__&&S.__(e,t),s=
(r=typeof n=="function")?null:n&&n.__k||t.__k,a=[],u=[],nt(t,e=(!r&&n||t).__k=Yn(w,null,[e]),s||Se,Se,t.namespaceURI,!r&&
n?[n]:s?null:t.firstChild?Pe.call(t.childNodes):null,a,!r&&n?n:s?s.__e:t.firstChild,r,u),Vt(a,e,u),e.props.children=null}function It(e){function t(n){var r,s;return this.getChildContext||(r=new Set,(s={})[t.__c]=this,this.getChildContext=function(){
return s},this.componentWillUnmount=function(){r=null},this.shouldComponentUpdate=function(a){this.props.value!=a.value&&
r.forEach(function(u){u.__e=!0,Ye(u)})},this.sub=function(a){r.add(a);var u=a.componentWillUnmount;a.componentWillUnmount=
function(){r&&r.delete(a),u&&u.call(a)}}),n.children}return t.__c="__cC"+Rt++,t.__=e,t.Provider=t.__l=(t.Consumer=function(n,r){
return n.children(r)}).contextType=t,t}Pe=Ce.slice,S={__e:function(e,t,n,r){for(var s,a,u;t=t.__;)if((s=t.__c)&&!s.__)try{
if((a=s.constructor)&&a.getDerivedStateFromError!=null&&(s.setState(a.getDerivedStateFromError(e)),u=s.__d),s.componentDidCatch!=
null&&(s.componentDidCatch(e,r||{}),u=s.__d),u)return s.__E=s}catch(c){e=c}throw e}},Ct=0,Xn=function(e){return e!=null&&
e.constructor===void 0},xe.prototype.setState=function(e,t){var n;n=this.__s!=null&&this.__s!=this.state?this.__s:this.__s=
Z({},this.state),typeof e=="function"&&(e=e(Z({},n),this.props)),e&&Z(n,e),e!=null&&this.__v&&(t&&this._sb.push(t),Ye(this))},
xe.prototype.forceUpdate=function(e){this.__v&&(this.__e=!0,e&&this.__h.push(e),Ye(this))},xe.prototype.render=w,ee=[],Nt=
typeof Promise=="function"?Promise.prototype.then.bind(Promise.resolve()):setTimeout,Pt=function(e,t){return e.__v.__b-t.
__v.__b},Ne.__r=0,Qe=Math.random().toString(8),ve="__d"+Qe,_e="__a"+Qe,Ot=/(PointerCapture)$|Capture$/i,et=0,Xe=St(!1),Ze=
St(!0),Rt=0;var de,N,ot,jt,$e=0,zt=[],P=S,Dt=P.__b,Wt=P.__r,Ut=P.diffed,Bt=P.__c,Ht=P.unmount,qt=P.__;function Te(e,t){P.__h&&P.__h(
N,e,$e||t),$e=0;var n=N.__H||(N.__H={__:[],__h:[]});return e>=n.__.length&&n.__.push({}),n.__[e]}function j(e){return $e=
1,sr(Xt,e)}function sr(e,t,n){var r=Te(de++,2);if(r.t=e,!r.__c&&(r.__=[n?n(t):Xt(void 0,t),function(c){var i=r.__N?r.__N[0]:
r.__[0],l=r.t(i,c);i!==l&&(r.__N=[l,r.__[1]],r.__c.setState({}))}],r.__c=N,!N.__f)){var s=function(c,i,l){if(!r.__c.__H)
return!0;var f=!1,p=r.__c.props!==c;if(r.__c.__H.__.some(function(h){if(h.__N){f=!0;var _=h.__[0];h.__=h.__N,h.__N=void 0,
_!==h.__[0]&&(p=!0)}}),a){var d=a.call(this,c,i,l);return f?d||p:d}return!f||p};N.__f=!0;var a=N.shouldComponentUpdate,u=N.
componentWillUpdate;N.componentWillUpdate=function(c,i,l){if(this.__e){var f=a;a=void 0,s(c,i,l),a=f}u&&u.call(this,c,i,
l)},N.shouldComponentUpdate=s}return r.__N||r.__}function te(e,t){var n=Te(de++,4);!P.__s&&Qt(n.__H,t)&&(n.__=e,n.u=t,N.__h.push(n))}function Jt(e){return $e=5,ar(function(){
return{current:e}},[])}function ar(e,t){var n=Te(de++,7);return Qt(n.__H,t)&&(n.__=e(),n.__H=t,n.__h=e),n.__}function Gt(e){var t=N.context[e.__c],n=Te(de++,9);return n.c=e,t?(n.__==null&&(n.__=!0,t.sub(N)),t.props.value):e.__}function ir(){for(var e;e=zt.shift();){var t=e.__H;if(e.__P&&t)try{t.__h.some(Re),t.__h.some(st),t.__h=[]}catch(n){t.__h=
[],P.__e(n,e.__v)}}}P.__b=function(e){N=null,Dt&&Dt(e)},P.__=function(e,t){e&&t.__k&&t.__k.__m&&(e.__m=t.__k.__m),qt&&qt(
e,t)},P.__r=function(e){Wt&&Wt(e),de=0;var t=(N=e.__c).__H;t&&(ot===N?(t.__h=[],N.__h=[],t.__.some(function(n){n.__N&&(n.
__=n.__N),n.u=n.__N=void 0})):(t.__h.some(Re),t.__h.some(st),t.__h=[],de=0)),ot=N},P.diffed=function(e){Ut&&Ut(e);var t=e.
__c;t&&t.__H&&(t.__H.__h.length&&(zt.push(t)!==1&&jt===P.requestAnimationFrame||((jt=P.requestAnimationFrame)||lr)(ir)),
t.__H.__.some(function(n){n.u&&(n.__H=n.u,n.u=void 0)})),ot=N=null},P.__c=function(e,t){t.some(function(n){try{n.__h.some(
Re),n.__h=n.__h.filter(function(r){return!r.__||st(r)})}catch(r){t.some(function(s){s.__h&&(s.__h=[])}),t=[],P.__e(r,n.__v)}}),
Bt&&Bt(e,t)},P.unmount=function(e){Ht&&Ht(e);var t,n=e.__c;n&&n.__H&&(n.__H.__.some(function(r){try{Re(r)}catch(s){t=s}}),
n.__H=void 0,t&&P.__e(t,n.__v))};var Kt=typeof requestAnimationFrame=="function";function lr(e){var t,n=function(){clearTimeout(
r),Kt&&cancelAnimationFrame(t),setTimeout(e)},r=setTimeout(n,35);Kt&&(t=requestAnimationFrame(n))}function Re(e){var t=N,
n=e.__c;typeof n=="function"&&(e.__c=void 0,n()),N=t}function st(e){var t=N;e.__c=e.__(),N=t}function Qt(e,t){return!e||
e.length!==t.length||t.some(function(n,r){return n!==e[r]})}function Xt(e,t){return typeof t=="function"?t(e):t}var Fe=["workflows","queues","topics","objects"];function k(e,t="",n="",{state:r="",filter:s="",after:a=""}={}){let u=[e,
t,n].filter(Boolean).map(i=>encodeURIComponent(i.replace(/\\p{Cs}/gu,"\\uFFFD"))),c=String(new URLSearchParams(Object.entries(
{state:r,filter:s,after:a}).filter(([,i])=>i)));return\`#/\${u.join("/")}\${c&&"?"}\${c}\`}function ne(e,t){return k(e.page,e.
name,e.id,{...e,after:"",...t})}function re(e){return k("search","","",{filter:e})}function Zt(e){let[t="",...n]=e.split(
"?"),[,r="",s="",a=""]=t.split("/").map(ur),u=c=>new URLSearchParams(n.join("?")).get(c)??"";return{page:r,name:s,id:a,state:u(
"state"),filter:u("filter"),after:u("after")}}function ur(e){try{return decodeURIComponent(e)}catch{return e}}function R(e){let t=e>0&&e<10?1:0;return e.toLocaleString("en",{maximumFractionDigits:t})}function L(e,t){return\`\${R(e)}\\
 \${t}\${e===1?"":"s"}\`}function H(e){return e<1024?\`\${e} B\`:e<1048576?\`\${R(e/1024)} KB\`:e<2**30?\`\${R(e/1048576)} MB\`:\`\${R(
e/2**30)} GB\`}function $(e){let t=Math.floor(e/1e3);return t<60?\`\${t} s\`:t<3600?\`\${Math.floor(t/60)} min\`:t<86400?\`\${Math.
floor(t/3600)} h\`:\`\${Math.floor(t/86400)} d\`}function ie(e){return e.charAt(0).toUpperCase()+e.slice(1)}function I(e,t){
return e.reduce((n,r)=>n+(t(r)??0),0)}var at=[["handlerErrors","handler error","handler errors"],["handlersStuck","stuck handler","stuck handlers"],["dropped",
"event dropped","events dropped"],["missed","event missed","events missed"],["overflowed","event overflowed","events ove\\
rflowed"],["deliveriesFailed","failed delivery","failed deliveries"],["invalid","invalid event","invalid events"],["refu\\
sed","refused connection","refused connections"]],Yt={handlerErrors:"errors",handlersStuck:"errors",dropped:"loss",missed:"\\
loss",deliveriesFailed:"errors"};function en({nodes:e}){return e.flatMap(({id:t,view:n})=>(n?.damage??[]).map(r=>({isSevere:!0,
parts:["On ",{node:t},\`, \${r}\`]})))}function tn({nodes:e}){let t=new Map;for(let{id:n,view:r}of e)for(let s of r?.lost??
[]){let a=t.get(s.id)??{from:[],why:s.why};a.from.push(n),t.set(s.id,a)}return[...t].flatMap(([n,{from:r,why:s}])=>{let[
a=""]=r,u=\`: \${s.replace("cannot be dialled: Cannot connect to ","")}\`,c={isSevere:!0,symptom:"link",node:n};if(r.length>
1){let f=\`\${r.length} nodes have no connection to \`;return[{...c,parts:[f,{node:n},u]}]}let i=t.get(a)?.from.join()===n;
return i&&a<n?[]:[{...c,parts:[...i?[{node:n}," and ",{node:a}," have no connection"]:[{node:a}," has no connection to ",
{node:n}],u]}]})}function nn({nodes:e,links:t}){let n=new Map;for(let r of t){let[,s,a]=r;a==="open"||a==="closing"||n.set(
s,[...n.get(s)??[],r])}return[...n].map(([r,s])=>{let a=s.reduce((l,[,,,f])=>l+f,0),u=s.some(([,,l])=>l==="dropping"),c=u?
", and further events are dropped":"",i=s.length===1?"1 node":\`\${s.length} nodes\`;return{isSevere:u,symptom:"link",node:e[r]?.
id??"",parts:[{node:e[r]?.id??""},\` receives too slowly: \${H(a)} queued on \${i}\${c}\`]}})}var Me=class{#e=[];add({nodes:t},n){
let r=this.#e,s=new Map(t.flatMap(({id:a,view:u})=>u?[[a,u.counters]]:[]));for(r.push({at:n,counters:s});(r[0]?.at??n)<n-
6e4;)r.shift();return new Map(t.flatMap(({id:a,view:u})=>{if(!u)return[];let c=u.counters,i=r.find(f=>f.counters.has(a))?.
counters.get(a)??c,l=at.flatMap(([f])=>{if(u.hasOnlyBuiltIn&&Yt[f]==="loss")return[];let p=(c[f]??0)-(i[f]??0);return p>
0?[[f,p]]:[]});return l.length===0?[]:[[a,new Map(l)]]}))}};function rn(e){return at.flatMap(([t])=>{let n=[...e].map(([
l,f])=>[l,f.get(t)??0]).filter(([,l])=>l>0).sort(([,l],[,f])=>f-l),[r]=n;if(r===void 0)return[];let s=n.reduce((l,[,f])=>l+
f,0),a=n.length-1,[u]=it(l=>l===t?s:0),c=[{node:r[0]},a===0?"":\` and \${a} more \${a===1?"node":"nodes"}\`,\` in the last mi\\
nute: \${u}\`],i=Yt[t];return[{isSevere:!1,parts:c,...i&&{symptom:i}}]})}function it(e){return at.flatMap(([t,n,r])=>{let s=e(
t);return s<=0?[]:[\`\${R(s)} \${s===1?n:r}\`]})}function on({nodes:e},t){let n=new Map;for(let{id:r,view:s}of e)for(let{name:a,sent:u,handlers:c,similar:i}of s?.events??
[]){let l=n.get(a)??{name:a,sent:0,rate:0,handlers:0,from:[],similar:i};l.sent+=u,l.handlers=Math.max(l.handlers,c),l.rate+=
t.of(["event",r,a],u,s?.uptime)??0,l.from.push(r),n.set(a,l)}return[...n.values()].sort((r,s)=>+(r.handlers>0)-+(s.handlers>
0)||s.rate-r.rate||s.sent-r.sent)}function sn(e){return e.filter(({handlers:t})=>t===0).slice(0,10).map(({name:t,sent:n,
from:r,similar:s})=>({isSevere:!1,parts:["No node handles the event ",{name:t},\`, which was sent \${R(n)} times by \`,{node:r[0]??
""},...s===""?[". Is the name misspelled?"]:[". Is it a misspelling of ",{name:s},"?"]]}))}function an({nodes:e},t){let n=e.
flatMap(({view:r})=>r?.states??[]);return Array.from(new Set(n.map(({name:r})=>r)),r=>{let s=n.filter(i=>i.name===r),a=new Set(
s.map(({hash:i})=>i)).size,{differed:u=0}=t.find(i=>i.name===r)??{},c=s.filter(({isStale:i})=>i).length;return{name:r,nodes:s.
length,versions:a,stale:c,differed:a===1?0:u+1}})}function ln(e){return e.filter(({differed:t})=>t>3).map(({name:t,versions:n})=>({
isSevere:!1,parts:["The replicated state ",{name:t},\` has \${n} different versions\`]}))}function un({nodes:e}){let t=new Map;
for(let{id:n,view:r}of e)for(let s of r?.warnings??[]){let a=s.message.replace(/:\\d+/g,":"),u=t.get(a),c=u!==void 0&&u.age<
s.age?u:{...s,id:n};t.set(a,{...c,ids:new Set([...u?.ids??[],n]),count:(u?.count??0)+1})}return[...t.values()].sort((n,r)=>n.
age-r.age)}function le(e){return/^cli-[0-9a-f]{8}$/.test(e)}var cn=/^[0-9a-f]{32}$/;function he(e){return le(e)?"the command line":cn.test(e)?e.slice(0,8):e}function cr(e){let t=e.
some(({role:n})=>n==="web");return new Map(e.map(({id:n,role:r})=>[n,r==="worker"&&!t?"server":r]))}function dn(e){let t=cr(
e),n=new Map;for(let s of e.filter(({id:a})=>cn.test(a))){let a=t.get(s.id)||"node",u=s.host||s.address,c=u===""?\`\${a} \${he(
s.id)}\`:u.split(/[^a-z]/).includes(a)?u:\`\${a}@\${u}\`;n.set(c,[...n.get(c)??[],s])}let r=new Map;for(let[s,a]of n){let u=a.
filter(({goneFor:c})=>c===null);for(let c of a){let i=(c.goneFor===null?u:a).filter(p=>p!==c),f=c.pid>0&&i.every(({pid:p})=>p!==
c.pid)?\`[\${c.pid}]\`:\`[\${c.id.slice(0,6)}]\`;r.set(c.id,i.length>0?s+f:s)}}return r}var fn=1500,lt=location.origin+location.pathname.replace(/\\/?$/,"/"),ut=It(null);function x(){let e=Gt(ut);if(!e)throw new Error(
"The cluster has not answered yet");return e}var ue=class extends Error{constructor(n,r){super(r!==""&&!r.includes("</")?
r.trim():\`status \${n}\`);this.status=n}status};function ge(e){return e instanceof Error?e.message:String(e)}async function fe(e,t){
let n=await fetch(lt+e,t),r=await n.text();if(n.ok)return r;throw new ue(n.status,r)}function V(e,t,n=!1){let{changes:r}=x(),
s=\`\${e}?\${new URLSearchParams(Object.entries(t).filter(([,l])=>l))}\`,[a,u]=j({url:s}),[c,i]=j(0);return te(()=>{let l=new AbortController,
{signal:f}=l;async function p(){let h=performance.now();try{u({url:s,data:JSON.parse(await fe(s,{signal:f}))})}catch(_){
if(f.aborted)return;let g=_ instanceof ue&&_.status===404;u(m=>({...m.url===s&&!g&&m,url:s,error:ge(_)}))}n&&setTimeout(
d,Math.max(fn,5*(performance.now()-h)))}function d(){f.aborted||(document.hidden?setTimeout(d,fn):p())}return p(),()=>l.
abort()},[s,r,c]),{...a.url===s&&a,reload:()=>i(c+1)}}function Ve({figures:e},t){return j(t.find(n=>e[n]))[0]}var dr=0;function o(e,t,n,r,s,a){t||(t={});var u,c,i=t;if("ref"in i)for(c in i={},t)c=="ref"?u=t[c]:i[c]=t[c];var l={type:e,props:i,
key:n,ref:u,__k:null,__:null,__b:0,__e:null,__c:null,constructor:void 0,__v:--dr,__i:-1,__u:0,__source:s,__self:a};if(typeof e==
"function"&&(u=e.defaultProps))for(c in u)i[c]===void 0&&(i[c]=u[c]);return S.vnode&&S.vnode(l),l}var fr=/("?)\\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\\b\\1/g,Le=70;function D({id:e}){let t=x().names.get(e);return o("a",{class:"\\
id",href:\`\${lt}explain/\${encodeURIComponent(e)}\`,title:t?\`\${t}
\${e}\`:e,children:t??he(e)})}function W({parts:e}){let{names:t}=x();function n(s){return typeof s=="string"?r(s):"node"in
s?o(D,{id:s.node}):o("b",{children:s.href?o("a",{href:s.href,children:s.name}):s.name})}function r(s){let a=[],u=0;for(let{
0:c,2:i="",index:l}of s.matchAll(fr))!t.has(i)&&!le(i)||(a.push(s.slice(u,l),o(D,{id:i})),u=l+c.length);return[...a,s.slice(
u)]}return o("span",{children:e.map(n)})}function J({state:e}){return o("span",{class:\`badge is-\${e.replace(/\\W.*/s,"")}\`,
children:e})}function E({at:e}){if(!e)return null;let t=new Date(e);return o("time",{title:t.toJSON(),children:t.toLocaleString(
void 0,{dateStyle:"medium",timeStyle:"medium"})})}function ye({text:e}){return o("pre",{tabIndex:e.length>Le?0:void 0,children:pr(
e)})}function G({text:e}){return e.length<=Le?e?o("code",{children:e}):null:o("details",{children:[o("summary",{children:o(
"code",{children:[e.slice(0,Le/2),"\\u2026"]})}),o(ye,{text:e})]})}function A({text:e}){let[t=""]=e.slice(0,4*Le).split(\`\\

\`),n=o(W,{parts:[t]});return t===e?e?o("span",{class:"bad",children:n}):null:o("details",{children:[o("summary",{class:"\\
bad",children:n}),o("pre",{children:e})]})}function oe({labels:e}){return o("span",{class:"labels",children:e.map(([t,n])=>o(
"a",{href:re(\`\${t}=\${n}\`),children:[o("small",{children:t})," ",n]},t))})}function pr(e){try{return JSON.stringify(JSON.
parse(e),null,2)}catch{return e}}function Q({route:{page:e,name:t,id:n},state:r,children:s}){return o("div",{class:"title",children:[o("nav",{"aria-label":"\\
Path",children:[o("a",{href:"#/",children:ie(e)}),n&&o("a",{href:k(e,t),children:t})]}),o("h1",{children:n||t}),r&&o(J,{
state:r}),o("span",{class:"actions",children:s})]})}function v({title:e,note:t,id:n,children:r}){return o("section",{children:[
o("h2",{children:[e," ",o("small",{children:t})]}),o("div",{id:n,children:r})]})}function U({facts:e,isLarge:t}){return o(
"dl",{id:"facts",class:t?"large":"",children:Object.entries(e).filter(([,n])=>!pn(n)).map(([n,r])=>o("div",{children:[o(
"dt",{children:n}),o("dd",{children:mn(r)})]},n))})}function O({items:e,columns:t,empty:n}){if(e.length===0)return o("p",
{class:"soft",children:n});let r=Object.entries(t).map(([s,a])=>{let u=e.map(a),c=u.every(i=>i===null||typeof i=="number");
return{head:s,cells:u,look:c?"number":s?"":"buttons"}}).filter(({cells:s})=>!s.every(pn));return o("table",{class:"items",
children:[o("thead",{children:o("tr",{children:r.map(({head:s,look:a})=>o("th",{class:a,children:s},s))})}),o("tbody",{children:e.
map((s,a)=>o("tr",{children:r.map(({head:u,cells:c,look:i})=>o("td",{class:i,"data-head":u,children:mn(c[a])},u))},a))})]})}
function X({of:{data:e,error:t}}){return t?o("p",{class:"notice is-failed",role:"alert",children:o(W,{parts:[t]})}):e?null:
o("p",{class:"soft loading",children:"Loading\\u2026"})}function q({route:e,of:t,...n}){let{data:r,reload:s}=t;return o(w,
{children:[o(X,{of:t}),r?.note&&o("p",{class:"notice is-blocked",children:r.note}),r&&o(O,{items:r.items,...n}),o(ct,{route:e,
next:r?.next??null,children:o("button",{type:"button",onClick:s,children:"Refresh"})})]})}function ct({route:e,next:t,children:n}){
return o("nav",{class:"pager","aria-label":"Pages",children:[n,e.after&&o("a",{href:ne(e,{}),children:"First page"}),t!==
null&&o("a",{href:ne(e,{after:t}),children:"Next page"})]})}function Ae({route:e,states:t}){return o("nav",{class:"tabs",
"aria-label":"States",children:t.map(n=>o("a",{href:ne(e,{state:n}),"aria-current":n===e.state,children:n},n))})}function pe({
id:e,label:t,text:n,to:r}){return o("form",{role:"search",onSubmit:s=>{s.preventDefault(),location.hash=r(s.currentTarget.
querySelector("input")?.value.trim()??"")},children:o("input",{id:e,type:"search",defaultValue:n,placeholder:t,"aria-lab\\
el":t,autocomplete:"off",autocapitalize:"off",spellcheck:!1},n)})}function B(){return o("p",{class:"notice",children:["S\\
earch, data and actions need a credential:"," ",o("code",{children:"inspect(node, { credential })"})]})}function pn(e){return e===
""||e===!1||e===void 0}function mn(e){return typeof e=="number"?R(e):e===null?"\\u2013":e||null}var _n=24,mr={suspect:"does not answer",stranger:"not a member"};function Ee(){let{cluster:e,events:t,states:n,traffic:r}=x(),
{nodes:s,links:a}=e,u=un(e).slice(0,50),c=r.flatMap(({sent:i})=>i??[]);return o(w,{children:[o(U,{isLarge:!0,facts:{nodes:s.
filter(({member:i})=>i==="alive"||i==="self").length,connections:new Set(a.map(([i,l])=>[i,l].sort().join())).size,"even\\
ts/s":c.length>0?I(c,Number):null,"in send queues":H(I(a,i=>i[3]))}}),o(v,{id:"nodes",title:"Nodes",children:o(_r,{})}),
o("div",{class:"columns",children:[s.length>1&&o(hr,{...e}),t.length>0&&o(v,{id:"events",title:"Events",children:o(O,{items:t.
slice(0,100),columns:{name:({name:i})=>i,"events/s":({rate:i})=>i,total:({sent:i})=>i,"handled by":({handlers:i})=>i>0?L(
i,"node"):o("span",{class:"bad",children:"no node"})}})}),n.length>0&&o(v,{id:"states",title:"Replicated state",children:o(
O,{items:n,columns:{name:({name:i})=>i,nodes:({nodes:i})=>i,entries:({versions:i})=>i===1?"in sync":\`\${i} versions\`,"":({
stale:i})=>i>0&&\`\${i} fetching\`}})})]}),u.length>0&&o(v,{id:"warnings",title:"Last warnings",children:o(O,{items:u,columns:{
ago:({age:i})=>o("time",{children:$(i)}),node:({id:i,ids:l})=>o("span",{children:[o(D,{id:i})," ",o("small",{children:l.
size>1&&\`and \${l.size-1} more\`})]}),message:({level:i,message:l,count:f})=>o("span",{class:i==="error"?"lines bad":"line\\
s",children:[o(W,{parts:[l]})," ",o("small",{children:f>1&&\`\${f} times\`})]})}})})]})}function _r(){let{cluster:{self:e,nodes:t,
links:n},traffic:r,troubles:s}=x(),a=t.find(({id:i})=>i===e)?.view?.lost??[],u=t.map(()=>0);for(let[,i,,l]of n)u[i]=(u[i]??
0)+l;let c=t.map((i,l)=>{let f=i.member==="failed"||i.member==="suspect",p=f||i.isSilent?2:Number(s.has(i.id));return{...i,
...r[l],queued:u[l]??0,isLost:f,rank:p}});return o(O,{items:c.sort((i,l)=>l.rank-i.rank),columns:{node:({id:i})=>o("span",
{children:[o(D,{id:i})," ",o("small",{children:i===e&&"this node"})]}),state:({isLost:i,member:l,view:f})=>o(J,{state:i||
!f?mr[l]??l:f.state}),up:({view:i})=>i&&$(i.uptime),"sent/s":({sent:i})=>i,"received/s":({received:i})=>i,handlers:({view:i})=>i&&
i.running,"send queue":({queued:i})=>H(i),"since start"({id:i,member:l,isSilent:f,view:p}){return p?it(d=>p.counters[d]??
0).join(" \\xB7 "):f?o("span",{class:"bad",children:"does not answer in time"}):l!=="alive"?"":a.some(d=>d.id===i)?"unrea\\
chable from this node":"does not use inspect()"}}})}function hr({nodes:e,links:t}){let n=new Map(t.map(i=>[i[0]*e.length+
i[1],i])),r=new Set([...e.flatMap(({id:i,view:l})=>l?.lost.flatMap(f=>[f.id,i])??[]),...t.flatMap(([i,l,f])=>f==="open"?
[]:[e[l]?.id,e[i]?.id])]),s=[...new Set([...r,...e.map(({id:i})=>i)])].slice(0,_n),a=[...e.entries()].filter(([,{id:i,member:l}])=>l!==
"failed"&&s.includes(i));function u(i,l){let f=e[i]?.view,p=f?.lost.find(({id:y})=>y===e[l]?.id),d=n.get(f?i*e.length+l:
l*e.length+i);if(p)return o("td",{class:"is-failed",title:p.why,children:"lost"},l);if(!d)return o("td",{title:i===l?"":
"no connection"},l);let[,,h,_,g]=d;return o("td",{class:\`is-\${h==="open"?"done":h==="dropping"?"failed":"blocked"}\`,title:\`\${h}\\
, \${H(_)} queued\`,children:h==="open"&&g>=0?\`\${R(g)} ms\`:h},l)}let c=e.length>_n?\`; \${a.length} of \${e.length} nodes\`:"";
return o(v,{id:"links",title:"Connections",note:\`rows send, columns receive\${c}\`,children:o("table",{children:[o("thead",
{children:o("tr",{children:[o("th",{}),a.map(([i],l)=>o("th",{children:l+1},i))]})}),o("tbody",{children:a.map(([i,{id:l}],f)=>o(
"tr",{children:[o("th",{scope:"row",children:[f+1," ",o(D,{id:l})]}),a.map(([p])=>u(i,p))]},l))})]})})}function Ie(e,t){return e?t?"":"no answer":"no server"}var hn=["failed","blocked","overdue","dead letters","stuck items"];function gn(e,t){let{nodes:n,queues:r=[],topics:s=[],
workflows:a=[]}=e,u=n.flatMap(({id:_,view:g})=>g?.objects.map(m=>({...m,id:_}))??[]),c=n.flatMap(({id:_,view:g})=>g?.totals?.
map(m=>({...m,id:_,at:g.uptime}))??[]),i=(_,g)=>_.filter(m=>m.name===g),l=(_,g)=>{let m=i(c,_);return m.length>0?I(m,y=>y[g]):
null},f=(_,g)=>{let m=i(c,_).flatMap(y=>t.of([g,y.id,_],y[g]??0,y.at)??[]);return m.length>0?I(m,Number):null},p=(_,g,m,y)=>{
let b=i(u,g),C=l(g,"unlabelledPartitions"),F=C?\`relabelling, \${C} of \${b[0]?.partitions} partitions left\`:"";return{kind:_,
name:g,href:k(_,g),note:m||F,figures:y,reports:b}},d=[...a.map(({name:_,hasServer:g,health:m})=>p("workflows",_,Ie(g,m),
{"runs/s":f(_,"doneRuns"),overdue:m?.overdue,blocked:m?.blocked,failed:m?.failed,"done since start":l(_,"doneRuns")})),...r.
map(({name:_,counts:g,stats:m,outbox:y})=>p("queues",_,m?.paused?"paused":Ie(!y?.isOrphaned,g),{"jobs/s":g&&t.of(["queue",
_],g.ended??0),ready:g&&Math.max(0,(g.waiting??0)-(m?.delayed??0)),running:g?.running,failed:g?.failed,done:g?.done})),...s.
map(({name:_,hasServer:g,stats:m})=>p("topics",_,Ie(g,m),{"messages/s":m&&t.of(["topic",_],m.end),lag:m&&Math.max(0,...m.
consumers.map(({lag:y})=>y)),"dead letters":m&&I(m.consumers,({failed:y})=>y),published:m?.end}))],h=[...new Set(u.map(({
name:_})=>_))].filter(_=>i(d,_).length===0);return[...d,...h.sort().map(_=>p("objects",_,"",{"calls/s":f(_,"calls"),"wai\\
ting calls":I(i(u,_),g=>g.waiting),"stuck items":I(i(u,_),g=>g.stuck),"in memory":I(i(u,_),g=>g.objects)}))]}var je={"jobs retry":{label:"Retry",args:"QUEUE JOB",about:"retries a failed job"},"jobs retry-all":{label:"Retry all",args:"\\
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
isFinal:!0}},gr="a retry of its parent repeats all its work, including its calls and the SQL of \`once\`";function yn({parent:e,
state:t,handling:n}){return e&&t==="failed"&&n!=="handled"?\`Without this child run, \${gr}.\`:""}function bn(e){return je[e].args.split(" ").map(t=>({name:t.replace(/[^A-Z]/g,"").toLowerCase(),isOptional:t.startsWith(
"[")}))}function T({label:e,...t}){let{cluster:n,propose:r}=x();return n.canRetry?o("button",{type:"button",onClick:()=>r(t),children:e??
je[t.action].label}):null}function wn({proposal:e,onClose:t,onOutcome:n}){let{action:r,args:s,suggested:a=[],note:u}=e,{
label:c,about:i,isFinal:l}=je[r],f=bn(r),p=Jt(null),[d,h]=j(!1),[_,g]=j(""),[m,y]=j(!1);te(()=>p.current?.showModal(),[]);
async function b(C){C.preventDefault();let F=Array.from(p.current?.querySelectorAll("input")??[],({value:M})=>M);h(!0),g(
"");try{let M=await yr({action:r,args:[...s,...F]},m);p.current?.close(),n({text:M,state:"done"})}catch(M){let Y=ge(M);if(!p.
current?.open)return n({text:Y,state:"failed"});g(Y),y(M instanceof ue&&M.status===428),h(!1)}}return o("dialog",{ref:p,
"aria-labelledby":"question",onClose:t,children:o("form",{onSubmit:b,children:[o("h2",{id:"question",children:[c,"?"]}),
o("p",{children:["This ",i,". ",u," ",o("b",{children:l&&"It cannot be undone."})]}),o("dl",{children:s.map((C,F)=>o("di\\
v",{children:[o("dt",{children:f[F]?.name}),o("dd",{children:C})]},F))}),f.slice(s.length).map(({name:C,isOptional:F},M)=>o(
"label",{children:[C==="data"?"data, as JSON":C,o("input",{required:!F,defaultValue:a[M],autocapitalize:"off"})]},C)),d&&
o("p",{role:"status",children:"The action is running. It continues if you close this dialog."}),_&&o("p",{class:"bad",role:"\\
alert",children:_}),o("p",{class:"actions",children:[o("button",{type:"button",onClick:()=>p.current?.close(),children:d?
"Close":"Back"}),o("button",{type:"submit",disabled:d,class:l||m?"is-failed":"is-running",onClick:C=>m&&C.detail>1&&C.preventDefault(),
children:m?\`\${c} anyway\`:c})]})]})})}async function yr(e,t){try{return await fe("ui.action",{method:"POST",headers:{"x-d\\
evts":"action"},body:JSON.stringify({...e,isForced:t})})}catch(n){let r=n instanceof ue&&n.status===403&&br(e,t);if(!r)throw n;
return await fe(r,{method:"POST",headers:{"x-devts":"retry"}}),"Retried."}}function br({action:e,args:t},n){let[r,s,a]=t.
map(encodeURIComponent);return e==="jobs retry"?\`retry/\${r}/\${s}\`:e==="workflows retry"?\`retry-run?workflow=\${r}&id=\${s}\\
&check=\${!n}\`:e==="topics retry"&&a==="all"&&\`retry-messages?topic=\${r}&consumer=\${s}\`}function vn(e){let t=[...new Set(e)].sort((p,d)=>p-d),n=t.slice(1).map((p,d)=>p-(t[d]??0)),[r,s]=[0,1/0];for(let p of n.
toSorted((d,h)=>d-h)){if(p>=1e4&&p>4*r){s=p;break}r+=p}let a=n.filter(p=>p>=s).length,u=1-Math.min(.6,a*.14),c=a>0?1-u*Math.
min(1,r/100):0,i=new Map,l=0;return{stretches:n.map((p,d)=>{let[h=0,_]=[t[d],p>=s],g=_?c/a:(1-c)*p/r,m={from:h,length:p,
left:l,width:g,isFolded:_};return i.set(h+p,l+=g),m}),placeOf:p=>i.get(p)??0}}function K(e){if(e<1e3)return\`\${Math.max(0,
Math.round(e))} ms\`;if(e<59950)return\`\${Number((e/1e3).toFixed(1))} s\`;let[t,n,r,s]=e<3599500?["min","s",1e3,60]:e<8637e4?
["h","min",6e4,60]:["d","h",36e5,24],a=Math.round(e/r),u=a%s>0?\` \${a%s} \${n}\`:"";return\`\${Math.floor(a/s)} \${t}\${u}\`}var De=8,dt=15e3,wr={queue:["Queue ","ready job"],outbox:["Outbox of ","row"],consumer:["Consumer ","message"],alarms:["\\
Objects ","overdue alarm"],overdue:["Workflow ","overdue run"],blocked:["Workflow ","blocked run"]};function kn(){let{outages:e}=x();
return e.length===0?null:o("div",{id:"outages",children:e.map(({kind:t,isSevere:n,title:r,details:s,results:a})=>o("div",
{class:\`notice is-\${n?"failed":"blocked"}\`,children:[o("h2",{children:o(W,{parts:r})}),o(W,{parts:s}),a.length>0&&o("det\\
ails",{children:[o("summary",{children:L(a.length,"consequence")}),o(ft,{problems:a})]})]},t))})}function ft({problems:e,
id:t}){let n=e.map(({isSevere:r,parts:s},a)=>o("li",{class:r?"is-failed":"is-blocked",children:o(W,{parts:s})},a));return o(
xn,{id:t,look:"problems",items:n})}function We({backlogs:e}){if(e.length===0)return null;let t=Math.max(...e.map(({past:s})=>s[0]?.[0]??
0)),n=Math.max(2,Math.ceil(t/6e4)),r=e.map((s,a)=>o(vr,{finding:s,minutes:n},a));return o(v,{title:"Backlogs",note:\`last\\
 \${n} minutes\`,children:o(xn,{id:"trends",look:"trends",items:r})})}function xn({id:e,look:t,items:n}){return o(w,{children:[
o("ul",{id:e,class:t,children:n.slice(0,De)}),n.length>De&&o("details",{children:[o("summary",{children:[n.length-De," m\\
ore"]}),o("ul",{class:t,children:n.slice(De)})]})]})}function vr({finding:e,minutes:t}){let{kind:n,name:r,consumer:s,count:a,
wait:u,state:c,change:i,within:l}=e,[f,p]=wr[n],d=x().features.find(m=>m.name===r)??{name:r},h=s?[{name:s,href:k("topics",
r,s)}," of "]:[],_=K(Math.round(l/5e3)*5e3),g=[i!==0&&\`\${i>0?"+":"\\u2212"}\${R(Math.abs(i))} in \${_}\`,u&&\`oldest \${$(u)}\`];
return o("li",{class:\`is-\${c}\`,children:[o(J,{state:c}),o(W,{parts:[f,...h,d]}),o("span",{children:[o("b",{children:L(a,
p)})," ",o("small",{children:g.filter(Boolean).join(", ")})]}),o(kr,{points:[...e.past,[0,a]],minutes:t})]})}function kr({
points:e,minutes:t}){let n=Math.max(...e.map(([,a])=>a)),r=t*6e4/dt,s=Array.from({length:r},(a,u)=>{let c=(r-1-u)*dt,i=e.
findLast(([l])=>l>=c&&l<c+3*dt);return i?o("i",{style:{height:\`\${100*i[1]/n}%\`},title:\`\${R(i[1])}, \${$(i[0])} ago\`},u):o(
"i",{class:"unknown"},u)});return o("span",{class:"chart",role:"img","aria-label":\`Up to \${R(n)} in \${t} minutes\`,children:s})}var xr={object:"objects",run:"workflows",job:"queues"},pt={item:({kind:e,feature:t,key:n})=>o("a",{href:k(xr[e],t,n),children:n}),
kind:({kind:e,feature:t})=>o("span",{children:[e," of ",o("b",{children:t})]}),state:({state:e})=>e&&o(J,{state:e}),labels:({
labels:e})=>e.length>0&&o(oe,{labels:e})};function mt({feature:e,head:t}){let n=e.figures[t]??null;return n?hn.includes(
t)?o("b",{class:"bad",children:R(n)}):o("span",{children:R(n)}):o("span",{class:"soft",children:n??"\\u2013"})}function se({
route:e,feature:t,more:n,children:r}){let{backlogs:s,isOpen:a}=x(),u=Object.keys(t.figures).map(c=>[c,o(mt,{feature:t,head:c},
c)]);return o(w,{children:[o(Q,{route:e,state:t.note,children:r}),o(U,{isLarge:!0,facts:{...Object.fromEntries(u),...n}}),
o(We,{backlogs:s.filter(({name:c})=>c===t.name)}),a&&t.reports.some(({stuck:c})=>c)&&o(Sr,{route:e})]})}function Sr({route:{
page:e,name:t}}){let n=V("ui.stuck",{name:t});return o(v,{title:"Stuck items",note:"published, but not taken by their ta\\
rgets",children:[o(X,{of:n}),o(O,{items:n.data??[],columns:{from:({key:r})=>e==="objects"?o("a",{href:k(e,t,r),children:r}):
r,to:({target:r})=>r,error:({error:r})=>o(A,{text:r}),"":({id:r})=>o(_t,{id:r})}})]})}function _t({id:e}){return o("span",
{class:"actions",children:[o(T,{action:"stuck retry",args:[e]}),o(T,{action:"stuck discard",args:[e]})]})}function Ue({route:e,
item:t}){let{failedRun:n,handling:r}=t,s=e.page==="queues";if(n){let u=\`The run below has failed with this \${s?"job":"ch\\
ild"}, and retries it.\`;return o(T,{action:"workflows retry",args:[n.workflow,n.id],note:u})}let a=r?"Its run already ha\\
s the failure, and will not get the new result.":"";return o(T,{action:s?"jobs retry":"workflows retry",args:[e.name,e.id],
note:a})}function Be({workflow:e,id:t,step:n}){return o("span",{children:[o("a",{href:k("workflows",e,t),children:[e," /\\
 ",t]})," ",o("small",{children:["step ",n]})]})}function He({values:e}){return o("div",{class:"columns",children:Object.
entries(e).map(([t,n])=>n?o(v,{title:t,children:o(ye,{text:n})},t):null)})}function me({route:{name:e,id:t}}){let n=V("u\\
i.matches",{filter:t}),{items:r=[],note:s}=n.data??{},a=r.filter(({feature:u,key:c})=>u!==e||c!==t);return a.length===0&&
!s&&!n.error?null:o(v,{id:"related",title:"Related",note:"the same id, or a label with it",children:[o(X,{of:n}),s&&o("p",
{class:"notice",children:s}),o(O,{items:a,columns:pt})]})}var Cr=5;function Sn({route:e,feature:t}){let{isOpen:n}=x(),r=t.reports.flatMap(s=>s.largest).sort((s,a)=>a[1]-s[1]).slice(
0,5);return o(w,{children:[o(se,{route:e,feature:t}),n?o(Nr,{route:e}):o(B,{}),o("div",{class:"columns",children:[o(v,{id:"\\
owners",title:"Owners",children:o(O,{items:t.reports.filter(({owned:s})=>s>0),empty:"No inspected node owns a partition.",
columns:{node:({id:s})=>o(D,{id:s}),partitions:({owned:s})=>s,"in memory":({objects:s})=>s}})}),o(v,{id:"largest",title:"\\
Largest in memory",children:o(O,{items:r,empty:"No object is in memory.",columns:{key:([s])=>n?o("a",{href:k("objects",e.
name,s),children:s}):s,size:([,s])=>H(s)}})})]})]})}function Nr({route:e}){return o("section",{id:"keys",children:[o("di\\
v",{class:"filters",children:[o("h2",{children:"Keys"}),o(pe,{id:"filter",label:"Start of a key, or label=value",text:e.
filter,to:t=>ne(e,{filter:t})})]}),o(q,{route:e,of:V("ui.objects",e),empty:"No object was found.",columns:{key:({key:t})=>o(
"a",{href:k("objects",e.name,t),children:t}),labels:({labels:t})=>t.length>0&&o(oe,{labels:t})}})]})}function Cn({route:e}){
let t=V("ui.object",e,!0),n=t.data,{log:r=[],outbox:s=[]}=n?.details??{};return o(w,{children:[o(Q,{route:e}),o(X,{of:t}),
n&&o(w,{children:[o(U,{facts:{labels:n.labels.length>0&&o(oe,{labels:n.labels}),alarm:n.alarm?o(E,{at:n.alarm}):"none"}}),
s.length>0&&o(Pr,{items:s}),o(me,{route:e}),o("div",{class:"columns",children:[o(v,{id:"rows",title:"Rows",children:[o(O,
{items:n.rows,empty:"This object has no rows.",columns:{row:([a])=>a,version:([,,a])=>a,value:([,a])=>n.rows.length>Cr?o(
G,{text:a}):o(ye,{text:a})}}),o(ct,{route:e,next:n.next})]}),r.length>0&&o(v,{id:"log",title:"End of the log",children:o(
O,{items:r,columns:{position:([a])=>\`#\${a}\`,entry:([,a])=>o(G,{text:a})}})})]}),!n.details&&o("p",{class:"notice",children:"\\
The log and the outbox cannot be read while the cluster is frozen."})]})]})}function Pr({items:e}){let{features:t}=x();function n({
feature:r,key:s}){let a=t.find(({name:l})=>l===r)??t.find(({name:l})=>r.startsWith(\`\${l}/\`));if(!a)return r;let{kind:u,name:c}=a,
i=u==="objects"?s:u==="workflows"?s.slice(s.indexOf("/")+1):"";return o("a",{href:k(u,c,i),children:[c,i&&\` / \${i}\`]})}return o(
v,{id:"outbox",title:"Outbox",note:"the first items that have not arrived yet",children:o(O,{items:e,columns:{to:n,method:({
method:r})=>r,state:({error:r})=>r?o(A,{text:r}):"waiting","":({id:r,error:s})=>s&&o(_t,{id:r})}})})}var Or={workflows:"Runs that the present servers have finished",queues:"Finished jobs that are still stored"};function Nn(){
let{outages:e,others:t,backlogs:n,features:r,isChecking:s}=x();return o(w,{children:[e.length+t.length+n.length===0&&o("\\
div",{id:"problems",class:\`notice is-\${s?"running":"done"}\`,children:o("b",{children:s?"Checking for problems\\u2026":"No\\
 problems."})}),t.length>0&&o(v,{title:"Problems",note:s?"checking for more\\u2026":"",children:o(ft,{id:"problems",problems:t})}),
o(We,{backlogs:n}),o("div",{class:"columns features",children:Fe.map(a=>o(Rr,{kind:a,features:r.filter(u=>u.kind===a)},a))}),
r.length===0&&o(Ee,{})]})}function Rr({kind:e,features:t}){if(!t[0])return null;let n=Object.keys(t[0].figures);return o(
"section",{id:e,children:o("table",{children:[o("thead",{children:o("tr",{children:[o("th",{children:o("h2",{children:ie(
e)})}),n.map(r=>o("th",{class:"number",title:r.startsWith("done")?Or[e]:void 0,children:r},r))]})}),o("tbody",{children:t.
map(r=>o("tr",{children:[o("td",{children:[o("a",{href:r.href,children:r.name})," ",r.note&&o(J,{state:r.note})]}),n.map(
s=>o("td",{class:"number",children:o(mt,{feature:r,head:s})},s))]},r.name))})]})})}var $r=["failed","ready","running","delayed","done","cancelled"];function Pn({route:e,feature:t}){let{name:n,figures:r}=t,
{cluster:s,isOpen:a}=x(),{stats:u,outbox:c,failed:i=[]}=s.queues?.find(p=>p.name===n)??{},l=Ve(t,["failed","ready"])??"d\\
one",f={delayed:u?.delayed,"oldest wait":u&&r.ready?$(u.oldestWait):"","in the outbox":c?.count};return o(w,{children:[o(
se,{route:e,feature:t,more:f,children:[i.length>0&&o(T,{action:"jobs retry-all",args:[n],note:"Runs that have failed wit\\
h them need their own retry."}),o(T,{action:u?.paused?"jobs resume":"jobs pause",args:[n]})]}),a?o(Tr,{route:{...e,state:e.
state||l}}):o(w,{children:[o(v,{id:"failed",title:"Newest failed jobs",children:o(O,{items:i,empty:"No job has failed.",
columns:{job:({id:p})=>p,error:({error:p})=>o(A,{text:p})}})}),o(B,{})]})]})}function Tr({route:e}){return o("section",{
id:"jobs",children:[o(Ae,{route:e,states:$r}),o(q,{route:e,of:V("ui.jobs",e),empty:\`There are no \${e.state} jobs.\`,columns:{
job:({id:t})=>o("a",{class:"id",href:k("queues",e.name,t),children:t}),group:({group:t})=>t,added:({added:t})=>o(E,{at:t}),
run:({parent:t})=>t&&o("a",{href:k("workflows",t.workflow,t.id),children:t.id}),attempts:({attempts:t})=>t,data:({data:t})=>t&&
o(G,{text:t}),result:({result:t})=>t&&o(G,{text:t}),error:({error:t})=>t&&o(A,{text:t}),handled:({handling:t})=>t==="han\\
dled"&&"by its run"}})]})}function On({route:e}){let t=V("ui.job",e,!0),n=t.data;return o(w,{children:[o(Q,{route:e,state:n?.
cancelled?"cancelled":n?.state,children:[n?.state==="failed"&&o(Ue,{route:e,item:n}),n&&o(T,{action:"jobs remove",args:[
e.name,e.id]})]}),o(X,{of:t}),n&&o(w,{children:[o(U,{facts:{"awaited by":n.parent&&o(Be,{...n.parent}),failure:n.handling===
"handled"&&"handled by the run",key:n.key&&o("a",{href:re(n.key),children:n.key}),group:n.group,attempts:n.attempts,priority:n.
priority||"",added:o(E,{at:n.added}),due:n.state==="waiting"&&n.due>0&&o(E,{at:n.due}),started:n.started>0&&o(E,{at:n.started}),
ended:n.ended>0&&o(E,{at:n.ended}),worker:n.node&&o(D,{id:n.node})}}),n.error&&o(v,{title:"Last error",children:o(A,{text:n.
error})}),n.failures.length>(n.cancelled?0:1)&&o(v,{id:"failures",title:"Last failed attempts",children:o(O,{items:n.failures.
toReversed(),columns:{attempt:([r])=>\`#\${r}\`,ended:([,r])=>o(E,{at:r}),error:([,,r])=>o(A,{text:r})}})}),o(He,{values:{Data:n.
data,Progress:n.progress,Result:n.result}}),!n.parent&&o(me,{route:e})]})]})}function Rn({route:e}){let t=V("ui.matches",e),n=x().features.filter(({name:r})=>r.includes(e.filter));return o(w,{children:[
o("h1",{children:["Results for \\u201C",e.filter,"\\u201D"]}),n.length>0&&o(v,{title:"Features",children:o("span",{class:"\\
labels",children:n.map(({name:r,href:s})=>o("a",{href:s,children:r},r))})}),o("section",{id:"matches",children:o(q,{route:e,
of:t,columns:pt,empty:"No object, run or job was found. Enter a whole key or id, the value of a label, or name=value."})})]})}var $n={position:({position:e})=>\`#\${e}\`,time:({time:e})=>o(E,{at:e}),key:({key:e})=>e&&o("a",{href:re(e),children:e}),data:({
data:e})=>o(G,{text:e})},Tn={lag:({lag:e})=>e,"oldest wait":({lag:e,oldestWait:t})=>e>0?$(t):null,retrying:({retrying:e})=>e,
"dead letters":({failed:e})=>e};function Fn({name:e}){return x().cluster.topics?.find(t=>t.name===e)?.stats??void 0}function Mn({
route:e,feature:t}){let{isOpen:n}=x(),r=Fn(e),s={retained:r&&r.end-r.start,size:r&&\`\${H(r.bytes)} of \${H(r.maxBytes)}\`,"\\
kept for":r&&Number.isFinite(r.maxAge)&&$(r.maxAge)};return o(w,{children:[o(se,{route:e,feature:t,more:s}),r&&o(v,{id:"\\
consumers",title:"Consumers",children:o(O,{items:r.consumers,empty:"The topic has no consumers.",columns:{consumer:({name:a})=>o(
"a",{href:k("topics",e.name,a),children:a}),...Tn,"last error":({error:a})=>a&&o(A,{text:a}),"":({name:a,failed:u})=>n&&
u>0&&o("a",{href:k("topics",e.name,a),children:"Show dead letters"})}})}),n?o(Fr,{route:e}):o(B,{})]})}function Fr({route:e}){
return o(v,{title:"Messages",note:"newest first",children:o(q,{route:e,of:V("ui.messages",e),columns:$n,empty:"No messag\\
es are retained here."})})}function Vn({route:e}){let t=Fn(e)?.consumers.find(({name:s})=>s===e.id),n=Object.entries(Tn).
map(([s,a])=>[s,t&&a(t)]),r=[e.name,e.id,"all"];return o(w,{children:[o(Q,{route:e,children:t&&t.failed>0&&o(w,{children:[
o(T,{action:"topics retry",args:r,label:"Retry all"}),o(T,{action:"topics discard",args:r,label:"Discard all"})]})}),o(U,
{isLarge:!0,facts:Object.fromEntries(n)}),t?.error&&o(v,{title:"Last error",children:o(A,{text:t.error})}),x().isOpen?o(
Mr,{route:e}):o(B,{})]})}function Mr({route:e}){return o(v,{title:"Dead letters",note:"oldest first",children:o(q,{route:e,
of:V("ui.letters",e),empty:"There are no dead letters.",columns:{...$n,attempts:({attempts:t})=>t,error:({error:t})=>o(A,
{text:t}),"":({position:t})=>o("span",{class:"actions",children:[o(T,{action:"topics retry",args:[e.name,e.id,\`\${t}\`]}),
o(T,{action:"topics discard",args:[e.name,e.id,\`\${t}\`]})]})}})})}var Vr=.12,Lr={job:"queues",run:"workflows",method:"objects"};function Ln({run:e}){if(e.steps.length===0)return o("p",{class:"\\
soft",children:"No step has begun."});let{stretches:t,placeOf:n}=vn([e.started,...e.steps.flatMap(s=>[s.started,gt(e,s)])]),
r=t.filter(({isFolded:s})=>s);return o("ol",{class:"timeline",children:[o("li",{class:"axis","aria-hidden":"true",children:[
o("span",{}),o("span",{class:"track",children:Er(t).map(s=>o("i",{class:s.isFolded?"fold":"span",style:ht(s),title:K(s.length)+
(s.isFolded?", not to scale":""),children:s.width>=Vr&&K(s.length)},s.from))})]}),e.steps.map(s=>{let{name:a,kind:u,state:c,
started:i,child:l,result:f,error:p}=s,d=n(i),h=n(gt(e,s))-d;return o("li",{children:[o("span",{children:[o("b",{children:a}),
" ",o("small",{children:u!=="do"&&u})]}),o("span",{class:"track",children:[r.map(_=>o("i",{class:"fold",style:ht(_)},_.from)),
o("i",{class:\`bar is-\${Ar(s)}\`,style:ht({left:d,width:h}),title:\`Began \${new Date(i).toLocaleString()}\`})]}),o("div",{children:[
l&&o("a",{class:"child",href:k(Lr[l.kind],l.name,l.id),children:l.kind==="method"?\`\${l.method}() of \${l.name} / \${l.id}\`:
\`\${l.kind} of \${l.name}\`}),o("span",{class:c==="failed"?"bad":"soft",children:o(W,{parts:[Ir(e,s)]})}),!s.isTimedOut&&o(
G,{text:f}),p&&(p.stack||c!=="failed")&&o("details",{children:[o("summary",{class:"soft",children:"Last error"}),o("pre",
{children:p.stack||p.message})]})]})]},\`\${u} \${a}\`)})]})}function gt(e,{ended:t}){return t??e.ended??e.now}function ht({
left:e,width:t}){return{left:\`\${100*e}%\`,width:\`\${100*t}%\`}}function Ar({kind:e,state:t}){return e==="do"?t==="waiting"?
"retried":t:t==="done"&&e!=="call"?"waited":t}function Er(e){let t=[];for(let n of e){let r=t.at(-1);if(!r||r.isFolded||
n.isFolded)t.push(n);else{let s=r.length+n.length;t.splice(-1,1,{...r,length:s,width:r.width+n.width})}}return t}function Ir(e,t){
let{kind:n,state:r,attempts:s,due:a,error:u,isTimedOut:c}=t,i=K(gt(e,t)-t.started),l=a===null?"":a>=e.now?\`in \${K(a-e.now)}\`:
\`\${K(e.now-a)} ago\`;if(r==="cancelled")return\`cancelled after \${i}\`;if(n==="patched")return"took the new branch";if(n===
"sleep")return l?\`ends \${l}\`:i;if(n==="waitFor")return r==="waiting"?l?\`times out \${l}\`:\`waits for \${i}\`:\`\${c?"timed out":
"received"} after \${i}\`;if(n==="call"&&r==="waiting")return l?\`times out \${l}\`:\`waits for \${i}\`;let f=u?\`: \${u.message}\`:
"",p=s>1?\`\${s} attempts\`:"";return r==="failed"?\`failed\${p&&\` after \${p}\`}\${f}\`:r==="done"?p?\`\${i}, \${p}\`:i:r==="running"?
\`\${p?\`attempt \${s}, \`:""}runs for \${i}\`:l?\`attempt \${s+1} \${l}\${f}\`:"interrupted"}var An=["failed","blocked","overdue"];function En({route:e,feature:t}){let{isOpen:n}=x(),r=Ve(t,An)??"running",s={...e,state:e.
state||r},{data:a,...u}=V(n?"ui.runs":"runs",{...s,workflow:s.name}),c=a&&"runs"in a?{items:a.runs,next:null,note:a.hasMore?
"There are more runs.":""}:a,i=l=>k("workflows",s.name,l);return o(w,{children:[o(se,{route:s,feature:t}),o("section",{id:"\\
runs",children:[o("div",{class:"filters",children:[o(Ae,{route:s,states:[...An,"running","done","cancelled"]}),o(pe,{id:"\\
filter",label:n?"Id of a run, or label=value":"Id of a run",text:s.filter,to:l=>!l||n&&l.includes("=")?ne(s,{filter:l}):
i(l)})]}),o(q,{route:s,of:{...u,data:c},empty:\`There are no \${s.filter&&"such "}\${s.state} runs.\`,columns:{run:({id:l})=>o(
"a",{href:i(l),children:l}),started:({started:l})=>o(E,{at:l}),took:({started:l,ended:f})=>f!==null&&K(f-l),due:({due:l})=>l!==
null&&o(E,{at:l}),labels:({labels:l=[]})=>l.length>0&&o(oe,{labels:l}),error:({error:l})=>l!==null&&o(A,{text:l.message}),
handled:({handling:l})=>l==="handled"&&"by its parent"}})]}),!n&&o(B,{})]})}function In({route:e}){let{isOpen:t}=x(),n=V(
t?"ui.run":"run",{...e,workflow:e.name},!0),r=n.data,{labels:s=[],error:a}=r??{};return o(w,{children:[o(Q,{route:e,state:r?.
state,children:r&&o(jr,{route:e,run:r})}),o(X,{of:n}),r&&o(w,{children:[o(U,{facts:{parent:r.parent&&o(Be,{...r.parent}),
failure:r.handling==="handled"&&"handled by the parent",started:o(E,{at:r.started}),[r.ended===null?"open for":"took"]:K(
(r.ended??r.now)-r.started),labels:s.length>0&&o(oe,{labels:s})}}),a&&o(v,{title:"Error",children:o(A,{text:[a.message,a.
stack].filter(Boolean).join(\`

\`)})}),o(v,{id:"timeline",title:"Steps",note:r.omitted>0?\`"devts workflows show" has \${L(r.omitted,"more step")}\`:"",children:o(
Ln,{run:r})}),o(He,{values:{Input:r.input,Progress:r.progress,Result:r.result}}),t?o(me,{route:e},r.state):o(B,{})]})]})}
function jr({route:e,run:t}){let n=[e.name,e.id],r=t.steps.find(({kind:s,state:a})=>s==="waitFor"&&a==="waiting");return o(
w,{children:[(t.state==="failed"||t.state==="blocked")&&o(Ue,{route:e,item:t}),t.ended===null&&o(w,{children:[o(T,{action:"\\
workflows send",args:n,suggested:[r?.name.replace(/#\\d+$/,"")??""]}),o(T,{action:"workflows cancel",args:n})]}),o(T,{action:"\\
workflows remove",args:n,note:yn(t)})]})}var Dr={workflows:[En,In],queues:[Pn,On],topics:[Mn,Vn],objects:[Sn,Cn]};function jn({status:e,error:t,route:n}){let{cluster:r,
outages:s,others:a}=e,u=r.canRetry===!0||r.isReadOnly===!0,[c,i]=j(null),[l,f]=j(null),[p,d]=j(0),h=JSON.stringify([n.page,
n.name,n.id]),_=n.page==="search"?n.filter:"",g=s.length+a.length;te(()=>{document.title=[_,n.id,n.name,r.cluster,"devts"].
filter(Boolean).join(" \\u2013 "),f(null),i(null),document.querySelector("main")?.focus({preventScroll:!0})},[h,_]),te(()=>{
c&&f(null)},[c]),te(()=>{scrollTo(0,0)},[h,n.after]);function m(y){f(y),d(b=>b+1)}return o(ut.Provider,{value:{...e,isOpen:u,
changes:p,propose:i},children:[o("header",{children:[o("b",{children:r.cluster}),o("nav",{class:"tabs","aria-label":"Mai\\
n",children:[o("a",{href:"#/","aria-current":n.page!=="nodes",children:["Application"," ",g>0&&o("span",{class:"badge is\\
-failed",title:"Problems",children:g})]}),o("a",{href:"#/nodes","aria-current":n.page==="nodes",children:"Nodes"})]}),u&&
o(pe,{id:"search",label:"Search a key, an id or a label",text:_,to:y=>y?re(y):"#/"})]}),o("main",{tabIndex:-1,children:[
t&&o("p",{id:"status",class:"notice is-failed",role:"alert",children:t}),o(kn,{}),o(Wr,{route:n},h)]}),o("footer",{children:[
"Seen from ",o(D,{id:r.self}),r.isReadOnly&&". Read-only: for actions, pass allowActions: true to inspect()."]}),o("p",{
id:"result",role:"status",children:l&&o("span",{class:\`notice is-\${l.state}\`,children:l.text})}),c&&o(wn,{proposal:c,onClose:()=>i(
null),onOutcome:m})]})}function Wr({route:e}){let{features:t,isOpen:n}=x(),{page:r,name:s,id:a}=e;if(r==="nodes")return o(
Ee,{});if(r==="search")return n?o(Rn,{route:e}):o(B,{});let u=Fe.find(f=>f===r);if(!u||!s)return o(Nn,{});let[c,i]=Dr[u];
if(a)return o(i,{route:e});let l=t.find(f=>f.kind===u&&f.name===s)??{kind:u,name:s,href:"",note:"no figures",figures:{},
reports:[]};return o(c,{route:e,feature:l})}function Dn(e,t){let n=e.nodes.every(({member:r,view:s})=>s||r==="failed");return[...Hr(e),...n?t.flatMap(Ur):[],...t.filter(
({reports:r})=>r.length>0).flatMap(Br)]}function Ur({kind:e,name:t,href:n,reports:r}){let s=I(r,c=>c.waiting),a=r.some(({
owned:c,ownerless:i})=>c+i>0);if(e!=="objects"||s===0||a)return[];let u=\` has no owner, and \${L(s,"waiting call")}\`;return[
{isSevere:!0,symptom:"unavailable",parts:[{name:t,href:n},u]}]}function Br({name:e,href:t,reports:n}){let r=[],s=Math.max(
...n.map(i=>i.partitions)),a=(i,l,...f)=>{if(l===0)return;let p=s>1?\`, \${l} of \${s} partitions\`:"";r.push({isSevere:i!==
"replicas",...i&&{symptom:i,transient:\`\${i} \${e}\`},parts:[{name:e,href:t},\`\${p}: \`,...f]})},u=n.reduce((i,l)=>l.ownerless>
i.ownerless?l:i);a("unavailable",u.ownerless,"no owner answers ",{node:u.id},", so calls wait");for(let{id:i,blocked:l}of n)
a("unavailable",l,{node:i}," does not reach a majority of the replicas, so calls wait");n.some(({isFrozen:i})=>i)&&a(void 0,
s,"frozen by a move or an unfinished restore, so calls are refused"),a("replicas",I(n,i=>i.underReplicated),"fewer repli\\
cas than configured");let c=I(n,i=>i.stuck);if(c>0){let i=\`: \${L(c,"published item")} \${c===1?"does":"do"} not arrive\`;r.
push({isSevere:!0,symptom:"delay",parts:[{name:e,href:t},i]})}return r}function Hr({nodes:e}){let t=Math.max(1,...e.map(
({view:u})=>u?.missingVoters??0)),[n,...r]=e.filter(({view:u})=>u?.missingVoters===t);if(n===void 0)return[];let a=\`\${r.
length>0?\` and \${L(r.length,"more node")}\`:""} cannot reach \${L(t,"voter")}, so the cluster tolerates fewer failures\`;return[
{isSevere:!1,symptom:"replicas",parts:[{node:n.id},a]}]}var qr=9e4,Kr=5e3,zr=15e3,yt=3;function Un(e){let t=e.slice(0,yt).map(n=>({node:n}));return e.length>yt&&t.push(\`\${e.length-
yt} more\`),t.flatMap((n,r)=>r===0?[n]:[r===t.length-1?" and ":", ",n])}function Jr({nodes:e,known:t=[]}){let n=e.flatMap(
({id:c,view:i})=>i?.isDatabaseDown?[{id:c,...i}]:[]);if(n.length===0)return null;let r=e.some(({view:c})=>c&&!c.isDatabaseDown&&
["web","worker"].includes(c.profile.role)),s=Math.max(...n.map(({outageTime:c})=>c)),a=n.find(c=>c.databaseError)?.databaseError,
u=t.filter(({goneFor:c})=>(c??0)>s+Kr);return{kind:"database",isSevere:!0,title:[...r||n.length===1?[...Un(n.map(({id:c})=>c)),
" cannot use the database"]:["No server can use the database"],s>0?\`, for \${$(s)} now\`:""],details:[a??"The last warning\\
s have the cause."],explains:({symptom:c,node:i})=>c!==void 0&&!u.some(({id:l})=>l===i)}}function Gr({nodes:e,known:t=[]}){
let n=new Map(t.map(({id:i,role:l})=>[i,l])),r=Bn(e),s=e.filter(({id:i})=>!r.includes(i));if(!(s.some(({id:i})=>n.get(i)===
"web")&&s.every(({id:i,view:l})=>n.get(i)==="web"||n.get(i)==="server"&&l?.objects.every(f=>!f.owned))))return null;let[
u]=t.flatMap(({id:i,role:l,goneFor:f})=>l==="worker"&&f!==null?[{id:i,goneFor:f}]:[]).sort((i,l)=>i.goneFor-l.goneFor),c=u&&
r.includes(u.id)?"failed":"left";return{kind:"workers",isSevere:!0,title:["No worker is running"],details:[...u?["The la\\
st one, ",{node:u.id},\`, \${c} \${$(u.goneFor)} ago. \`]:[],"Web nodes own no keys, so calls, jobs, messages and runs wait.\\
 Start a server without callOnly."],explains:({symptom:i,node:l})=>i==="link"?r.some(f=>f===l&&n.get(f)!=="web"):i!==void 0}}
function Bn(e){let t=e.flatMap(({view:n})=>n??[]);return e.filter(({id:n,member:r,view:s})=>s===null&&(r==="failed"||r===
"suspect"||t.length>0&&t.every(({lost:a})=>a.some(u=>u.id===n)))).map(({id:n})=>n)}function Wn(e,t){let n=e.find(r=>r.id===
t)?.address;return e.find(r=>n&&r.address===n&&r.id!==t&&r.goneFor===null)}function Qr(e,t,n){let r=new Set(n.map(u=>Wn(
t,u)?.id)),s=n.filter(u=>!Wn(t,u)).map(u=>({id:u,...t.find(c=>c.id===u)})).sort((u,c)=>(c.goneFor??0)-(u.goneFor??0)),a=[
...e.flatMap(({id:u,view:c})=>c?{id:u,role:t.find(i=>i.id===u)?.role,age:c.uptime,goneFor:-1}:[]),...s.map(u=>({...u,age:u.
joinedFor??1/0}))].sort((u,c)=>c.age-u.age);return s.filter(({role:u,goneFor:c})=>{if(typeof c!="number")return!0;let i=a.
find(l=>!r.has(l.id)&&l.age<c+zr&&(l.goneFor??0)<c&&(!u||!l.role||l.role===u));return r.add(i?.id),!i}).map(({id:u})=>u)}
function Xr({nodes:e,known:t=[]},n,r){if(n.length===0)return null;let s=Qr(e,t,n),a=s.length>0?s:n,u=a.map(m=>t.find(y=>y.
id===m)?.goneFor),c=Math.min(...u.map(m=>m??0)),i=e.every(({id:m,member:y})=>y==="failed"||!n.includes(m)),l=m=>r.some(({
symptom:y})=>y===m),f=c<qr,p=!l("replicas")&&s.length===0,d=l("unavailable")&&(f&&s.length>0||l("replicas")),h=e.flatMap(
({view:m})=>m?.lost??[]).find(({id:m})=>s.includes(m))?.why,_=i?\` failed\${c>0?\` \${$(c)} ago\`:""}\`:\` \${a.length===1?"does":
"do"} not answer\`,g=d?"Calls wait.":i&&!l("unavailable")?"The other nodes continue.":"";return{kind:"nodes",isSevere:d||
!i,isRepaired:p,isOver:i&&!f&&!l("replicas"),title:[...Un(a),_],details:[h?\`\${h.replace("cannot be dialled: ","")}. \`:"",
g],explains:({symptom:m,node:y=""})=>m==="link"?n.includes(y):m==="replicas"||m==="loss"&&f&&!p||m!==void 0&&d}}function Hn(e,t){
let n=Jr(e)??Gr(e),r=Bn(e.nodes).filter(c=>!n?.explains({isSevere:!0,parts:[],symptom:"link",node:c})),s=Xr(e,r,t.filter(
c=>!n?.explains(c))),a=t,u=[];for(let c of[n,s].filter(i=>i!==null)){let i=a.filter(c.explains);if(a=a.filter(l=>!i.includes(
l)),!c.isRepaired)if(c.isOver){let l=[...c.title,": ",...c.details];a=[...a,{isSevere:!1,parts:l}]}else u.push({...c,results:i})}
return{outages:u,others:a}}var qe=class{#e=new Map;#t=new Map;#n=0;next(t){[this.#e,this.#t,this.#n]=[this.#t,new Map,t]}of(t,n,r=this.#n){let s=JSON.
stringify(t),a=this.#e.get(s)??[],u=a.at(-1),i=u&&(n<u[1]||r<u[0])?[]:a.filter(f=>f===u||r-f[0]<=1e4);this.#t.set(s,[...i,
[r,n]]);let[l]=i;return l&&r>l[0]?(n-l[1])*1e3/(r-l[0]):null}};function qn(e,t){let{compare:n}=new Intl.Collator("en",{numeric:!0}),r=e.nodes.map(({view:c,...i})=>({...i,view:c&&{...c,
lost:c.lost.filter(({id:l})=>!le(l))}})),s=r.filter(({id:c,view:i})=>!le(c)||c===e.self&&r.some(l=>l.member==="alive"&&i?.
lost.some(f=>f.id===l.id))).sort((c,i)=>n(t(c.id),t(i.id))),a=r.map(c=>s.indexOf(c)),u=e.links.flatMap(([c,i,...l])=>{let[
f=-1,p=-1]=[a[c],a[i]];return f<0||p<0?[]:[[f,p,...l]]});return{...e,nodes:s,links:u}}var Kn=["growing","stuck","shrinking","paused"];function Zr(e,t){let n=e.filter(([a])=>a<=13e4&&a>=1e4),r=n.findLast(([a])=>a>=
3e4)??n[0];if(r&&r[1]>t)return n.reduce((a,u)=>u[1]>=a[1]?u:a);if(n.findLast(([a])=>a>=5e4)?.[1]!==t)return n.findLast(([
,a])=>a<=t/20)??n[0]}function Yr(e,t){let{count:n,wait:r,past:s}=e;if(n===null)return[];let[a,u]=Zr(s,n)??[0,n],c=n-u;if(r!==
null&&r<(c>0?15e3:6e4))return[];let i=t?"paused":c>0?"growing":c<0?"shrinking":"stuck";return[{...e,count:n,state:i,change:c,
within:a}]}function zn({trends:e=[],queues:t=[]}){let n=({kind:r,name:s})=>r==="queue"&&t.some(a=>a.name===s&&a.stats?.paused);
return e.flatMap(r=>Yr(r,n(r))).sort((r,s)=>Kn.indexOf(r.state)-Kn.indexOf(s.state))}var eo=6e5;function Jn({nodes:e,queues:t=[],topics:n=[],workflows:r=[],unused:s=[]}){let a=[...t.map(({outbox:c})=>c?.problem),
...n.map(({outboxProblem:c})=>c),...r.map(({outbox:c})=>c)],u=e.flatMap(({view:c})=>c?.oldSnapshot??[]).slice(0,1);return[
...a.flatMap(c=>c?[{isSevere:!0,symptom:"delay",parts:[ie(c)]}]:[]),...[...s,...u].map(c=>({isSevere:!1,parts:[ie(c)]})),
...r.flatMap(ro),...t.flatMap(to),...n.flatMap(no)]}function bt(e,t){let n=[\`The \${e} \`,{name:t,href:k(\`\${e}s\`,t)}," doe\\
s not answer"];return[{isSevere:!0,symptom:"unavailable",transient:\`silent \${t}\`,parts:n}]}function to({name:e,counts:t,
outbox:n,failed:r}){if(n?.isOrphaned)return[];if(t===null)return bt("queue",e);let s=(t.failed??0)-r.filter(({isPending:c})=>c).
length,a=k("queues",e,"",{state:"failed"}),u=["The queue ",{name:e,href:a},\` has \${L(s,"failed job")}\`];return s>0?[{isSevere:!1,
parts:u,transient:\`failed \${e}\`}]:[]}function no({name:e,hasServer:t,stats:n}){if(!n)return t?bt("topic",e):[];let r=[];
for(let s of n.consumers){let a={name:s.name,href:k("topics",e,s.name)},u=(l,f)=>r.push({isSevere:l,parts:["The consumer\\
 ",a," of ",{name:e,href:k("topics",e)},f]}),c=Math.floor(100*s.bytes/n.maxBytes),i=s.error?"":"; start or add workers, \\
or remove it";c>=50?u(!0,\` needs \${c} % of maxBytes, and publishing fails at 100 %\${i}\`):s.oldestWait>=eo&&u(!1,\` is \${$(
s.oldestWait)} behind\${i}\`),s.failed>0&&u(!1,\` has \${L(s.failed,"dead letter")}\`)}return r}function ro({name:e,hasServer:t,
health:n}){if(!n)return bt("workflow",e);let r=t?"start servers that execute runs, or add some":"no server has it",s={blocked:"\\
: its code no longer matches the stored steps. Roll the deploy back, or fix it",failed:"",overdue:\`, for up to \${$(n.delay)}\\
: \${r}\`};return["blocked","failed","overdue"].filter(a=>n[a]>0).map(a=>({isSevere:a!=="failed",parts:["The workflow ",{name:e,
href:k("workflows",e,"",{state:a})},\` has \${L(n[a],\`\${a} run\`)}\${s[a]}\`],...a==="overdue"&&{symptom:"delay"},...a==="fai\\
led"&&{transient:\`failed \${e}\`}}))}var Gn=5e3,Ke=class{#e=new qe;#t=new Me;#n=[];#r=new Map;#o=null;add(t,n){let r=this.#e;r.next(n);let s=dn(t.known??[]),
a=qn(t,y=>s.get(y)??he(y)),u=gn(a,r),c=on(a,r),i=this.#n=an(a,this.#n),l=this.#t.add(a,n),f=a.nodes.map(({id:y,view:b})=>{
let C=F=>b&&r.of([F,y],b.counters[F]??0,b.uptime);return{sent:C("sent"),received:C("received")}}),p=[...en(a),...Dn(a,u),
...Jn(a),...tn(a),...nn(a),...sn(c),...ln(i),...rn(l)].sort((y,b)=>Number(b.isSevere)-Number(y.isSevere)),{outages:d,others:h}=Hn(
a,p),_=zn(a),g=this.#s(h,n),m=this.#o??=n;return{outages:d,others:g,isChecking:n-m<Gn&&[...this.#r.values()].includes(m),
cluster:a,names:s,features:u,backlogs:_,events:c,states:i,troubles:l,traffic:f}}#s(t,n){let r=this.#r,s=this.#r=new Map;
return t.filter(({transient:a})=>{if(a===void 0)return!0;let u=r.get(a)??n;return s.set(a,u),n-u>=Gn})}};var oo=3e4,so=document.body.appendChild(document.createElement("div")),ao=new Ke,ze=null,Je="";function wt(){Et(ze?o(jn,
{status:ze,error:Je,route:Zt(location.hash)}):o("main",{id:"status",children:Je||"Connecting\\u2026"}),so)}async function Qn(){
let e=1e3;if(!document.hidden)try{let t=AbortSignal.timeout(oo),n=JSON.parse(await fe("cluster",{signal:t}));ze&&(e=Math.
max(e,n.nodes.length*20)),[ze,Je]=[ao.add(n,performance.now()),""]}catch(t){Je=\`The server does not answer: \${ge(t)}; re\\
trying\`}setTimeout(Qn,e),wt()}addEventListener("hashchange",wt);addEventListener("keydown",e=>{let t=document.getElementById(
"search");e.key!=="/"||!t||e.target instanceof HTMLInputElement||(e.preventDefault(),t.focus())});wt();Qn();})();
`;
