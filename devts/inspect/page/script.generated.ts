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
(()=>{var Pe,S,Ct,Jn,Z,kt,Nt,Pt,Qe,ve,_e,Ot,et,Xe,Ze,Rt,Se={},Ce=[],Gn=/acit|ex(?:s|g|n|p|$)|rph|grid|ows|mnc|ntw|ine[ch]|zoo|^ord|itera/i,
Oe=Array.isArray;function X(e,t){for(var n in t)e[n]=t[n];return e}function tt(e){e&&e.parentNode&&e.parentNode.removeChild(
e)}function Qn(e,t,n){var o,s,i,u={};for(i in t)i=="key"?o=t[i]:i=="ref"?s=t[i]:u[i]=t[i];if(arguments.length>2&&(u.children=
arguments.length>3?Pe.call(arguments,2):n),typeof e=="function"&&e.defaultProps!=null)for(i in e.defaultProps)u[i]===void 0&&
(u[i]=e.defaultProps[i]);return ke(e,u,o,s,null)}function ke(e,t,n,o,s){var i={type:e,props:t,key:n,ref:o,__k:null,__:null,
__b:0,__e:null,__c:null,constructor:void 0,__v:s??++Ct,__i:-1,__u:0};return s==null&&S.vnode!=null&&S.vnode(i),i}function w(e){return e.children}function xe(e,t){this.props=e,this.context=t}function se(e,t){if(t==null)return e.__?se(
e.__,e.__i+1):null;for(var n;t<e.__k.length;t++)if((n=e.__k[t])!=null&&n.__e!=null)return n.__e;return typeof e.type=="f\\
unction"?se(e):null}function Xn(e){if(e.__P&&e.__d){var t=e.__v,n=t.__e,o=[],s=[],i=X({},t);i.__v=t.__v+1,S.vnode&&S.vnode(
i),nt(e.__P,i,t,e.__n,e.__P.namespaceURI,32&t.__u?[n]:null,o,n??se(t),!!(32&t.__u),s),i.__v=t.__v,i.__.__k[i.__i]=i,Vt(o,
i,s),t.__e=t.__=null,i.__e!=n&&$t(i)}}function $t(e){if((e=e.__)!=null&&e.__c!=null)return e.__e=e.__c.base=null,e.__k.some(
function(t){if(t!=null&&t.__e!=null)return e.__e=e.__c.base=t.__e}),$t(e)}function Ye(e){(!e.__d&&(e.__d=!0)&&Z.push(e)&&
!Ne.__r++||kt!=S.debounceRendering)&&((kt=S.debounceRendering)||Nt)(Ne)}function Ne(){try{for(var e,t=1;Z.length;)Z.length>
t&&Z.sort(Pt),e=Z.shift(),t=Z.length,Xn(e)}finally{Z.length=Ne.__r=0}}function Tt(e,t,n,o,s,i,u,c,a,l,f){var p,d,h,_,m,g,
y=o&&o.__k||Ce,b=t.length;for(a=Zn(n,t,y,a,b),p=0;p<b;p++)(h=n.__k[p])!=null&&(d=h.__i!=-1&&y[h.__i]||Se,h.__i=p,g=nt(e,
h,d,s,i,u,c,a,l,f),_=h.__e,h.ref&&d.ref!=h.ref&&(d.ref&&rt(d.ref,null,h),f.push(h.ref,h.__c||_,h)),m==null&&_!=null&&(m=
_),4&h.__u?(a=Ft(h,a,e),d.__e&&(d.__e=null)):typeof h.type=="function"&&g!==void 0?a=g:_&&(a=_.nextSibling),h.__u&=-7);return n.
__e=m,a}function Zn(e,t,n,o,s){var i,u,c,a,l,f=n.length,p=f,d=0;for(e.__k=new Array(s),i=0;i<s;i++)(u=t[i])!=null&&typeof u!=
"boolean"&&typeof u!="function"?(typeof u=="string"||typeof u=="number"||typeof u=="bigint"||u.constructor==String?u=e.__k[i]=
ke(null,u,null,null,null):Oe(u)?u=e.__k[i]=ke(w,{children:u},null,null,null):u.constructor===void 0&&u.__b>0?u=e.__k[i]=
ke(u.type,u.props,u.key,u.ref?u.ref:null,u.__v):e.__k[i]=u,a=i+d,u.__=e,u.__b=e.__b+1,c=null,(l=u.__i=Yn(u,n,a,p))!=-1&&
(p--,(c=n[l])&&(c.__u|=2)),c==null||c.__v==null?(l==-1&&(s>f?d--:s<f&&d++),typeof u.type!="function"&&(u.__u|=4)):l!=a&&
(l==a-1?d--:l==a+1?d++:(l>a?d--:d++,u.__u|=4))):e.__k[i]=null;if(p)for(i=0;i<f;i++)(c=n[i])!=null&&(2&c.__u)==0&&(c.__e==
o&&(o=se(c)),At(c,c));return o}function Ft(e,t,n){var o,s;if(typeof e.type=="function"){for(o=e.__k,s=0;o&&s<o.length;s++)
o[s]&&(o[s].__=e,t=Ft(o[s],t,n));return t}e.__e!=t&&(t&&e.type&&!t.parentNode&&(t=se(e)),t=n.insertBefore(e.__e,t||null));
do t=t&&t.nextSibling;while(t!=null&&t.nodeType==8);return t}function Yn(e,t,n,o){var s,i,u,c=e.key,a=e.type,l=t[n],f=l!=null&&(2&l.__u)==0;if(l===null&&c==null||f&&c==l.key&&a==l.type)
return n;if(o>(f?1:0)){for(s=n-1,i=n+1;s>=0||i<t.length;)if((l=t[u=s>=0?s--:i++])!=null&&(2&l.__u)==0&&c==l.key&&a==l.type)
return u}return-1}function xt(e,t,n){t[0]=="-"?e.setProperty(t,n??""):e[t]=n==null?"":typeof n!="number"||Gn.test(t)?n:n+
"px"}function we(e,t,n,o,s){var i,u;e:if(t=="style")if(typeof n=="string")e.style.cssText=n;else{if(typeof o=="string"&&
(e.style.cssText=o=""),o)for(t in o)n&&t in n||xt(e.style,t,"");if(n)for(t in n)o&&n[t]==o[t]||xt(e.style,t,n[t])}else if(t[0]==
"o"&&t[1]=="n")i=t!=(t=t.replace(Ot,"$1")),u=t.toLowerCase(),t=u in e||t=="onFocusOut"||t=="onFocusIn"?u.slice(2):t.slice(
2),e.l||(e.l={}),e.l[t+i]=n,n?o?n[_e]=o[_e]:(n[_e]=et,e.addEventListener(t,i?Ze:Xe,i)):e.removeEventListener(t,i?Ze:Xe,i);else{
if(s=="http://www.w3.org/2000/svg")t=t.replace(/xlink(H|:h)/,"h").replace(/sName$/,"s");else if(t!="width"&&t!="height"&&
t!="href"&&t!="list"&&t!="form"&&t!="tabIndex"&&t!="download"&&t!="rowSpan"&&t!="colSpan"&&t!="role"&&t!="popover"&&t in
e)try{e[t]=n??"";break e}catch{}typeof n=="function"||(n==null||n===!1&&t[4]!="-"?e.removeAttribute(t):e.setAttribute(t,
t=="popover"&&n==1?"":n))}}function St(e){return function(t){if(this.l){var n=this.l[t.type+e];if(t[ve]==null)t[ve]=et++;else if(t[ve]<
n[_e])return;return n(S.event?S.event(t):t)}}}function nt(e,t,n,o,s,i,u,c,a,l){var f,p,d,h,_,m,g,y,b,C,E,oe,me,vt,be,Ge,
K=t.type;if(t.constructor!==void 0)return null;128&n.__u&&(a=!!(32&n.__u),i=[c=t.__e=n.__e]),(f=S.__b)&&f(t);e:if(typeof K==
"function"){p=u.length;try{if(b=t.props,C=K.prototype&&K.prototype.render,E=(f=K.contextType)&&o[f.__c],oe=f?E?E.props.value:
f.__:o,n.__c?y=(d=t.__c=n.__c).__=d.__E:(C?t.__c=d=new K(b,oe):(t.__c=d=new xe(b,oe),d.constructor=K,d.render=tr),E&&E.sub(
d),d.state||(d.state={}),d.__n=o,h=d.__d=!0,d.__h=[],d._sb=[]),C&&d.__s==null&&(d.__s=d.state),C&&K.getDerivedStateFromProps!=
null&&(d.__s==d.state&&(d.__s=X({},d.__s)),X(d.__s,K.getDerivedStateFromProps(b,d.__s))),_=d.props,m=d.state,d.__v=t,h)C&&
K.getDerivedStateFromProps==null&&d.componentWillMount!=null&&d.componentWillMount(),C&&d.componentDidMount!=null&&d.__h.
push(d.componentDidMount);else{if(C&&K.getDerivedStateFromProps==null&&b!==_&&d.componentWillReceiveProps!=null&&d.componentWillReceiveProps(
b,oe),t.__v==n.__v||!d.__e&&d.shouldComponentUpdate!=null&&d.shouldComponentUpdate(b,d.__s,oe)===!1){t.__v!=n.__v&&(d.props=
b,d.state=d.__s,d.__d=!1),t.__e=n.__e,t.__k=n.__k,t.__k.some(function(le){le&&(le.__=t)}),Ce.push.apply(d.__h,d._sb),d._sb=
[],d.__h.length&&u.push(d),c=se(n);break e}d.componentWillUpdate!=null&&d.componentWillUpdate(b,d.__s,oe),C&&d.componentDidUpdate!=
null&&d.__h.push(function(){d.componentDidUpdate(_,m,g)})}if(d.context=oe,d.props=b,d.__P=e,d.__e=!1,me=S.__r,vt=0,C)d.state=
d.__s,d.__d=!1,me&&me(t),f=d.render(d.props,d.state,d.context),Ce.push.apply(d.__h,d._sb),d._sb=[];else do d.__d=!1,me&&
me(t),f=d.render(d.props,d.state,d.context),d.state=d.__s;while(d.__d&&++vt<25);d.state=d.__s,d.getChildContext!=null&&(o=
X(X({},o),d.getChildContext())),C&&!h&&d.getSnapshotBeforeUpdate!=null&&(g=d.getSnapshotBeforeUpdate(_,m)),be=f!=null&&f.
type===w&&f.key==null?Lt(f.props.children):f,c=Tt(e,Oe(be)?be:[be],t,n,o,s,i,u,c,a,l),d.base=t.__e,t.__u&=-161,d.__h.length&&
u.push(d),y&&(d.__E=d.__=null)}catch(le){if(u.length=p,t.__v=null,a||i!=null){if(le.then){for(t.__u|=a?160:128;c&&c.nodeType==
8&&c.nextSibling;)c=c.nextSibling;i!=null&&(i[i.indexOf(c)]=null),t.__e=c}else if(i!=null)for(Ge=i.length;Ge--;)tt(i[Ge])}else
t.__e=n.__e;t.__k==null&&(t.__k=n.__k||[]),le.then||Mt(t),S.__e(le,t,n)}}else i==null&&t.__v==n.__v?(t.__k=n.__k,t.__e=n.
__e):c=t.__e=er(n.__e,t,n,o,s,i,u,a,l);return(f=S.diffed)&&f(t),128&t.__u?void 0:c}function Mt(e){e&&(e.__c&&(e.__c.__e=
!0),e.__k&&e.__k.some(Mt))}function Vt(e,t,n){for(var o=0;o<n.length;o++)rt(n[o],n[++o],n[++o]);S.__c&&S.__c(t,e),e.some(
function(s){try{e=s.__h,s.__h=[],e.some(function(i){i.call(s)})}catch(i){S.__e(i,s.__v)}})}function Lt(e){return typeof e!=
"object"||e==null||e.__b>0?e:Oe(e)?e.map(Lt):e.constructor!==void 0?null:X({},e)}function er(e,t,n,o,s,i,u,c,a){var l,f,
p,d,h,_,m,g=n.props||Se,y=t.props,b=t.type;if(b=="svg"?s="http://www.w3.org/2000/svg":b=="math"?s="http://www.w3.org/199\\
8/Math/MathML":s||(s="http://www.w3.org/1999/xhtml"),i!=null){for(l=0;l<i.length;l++)if((h=i[l])&&"setAttribute"in h==!!b&&
(b?h.localName==b:h.nodeType==3)){e=h,i[l]=null;break}}if(e==null){if(b==null)return document.createTextNode(y);e=document.
createElementNS(s,b,y.is&&y),c&&(S.__m&&S.__m(t,i),c=!1),i=null}if(b==null)g===y||c&&e.data==y||(e.data=y);else{if(i=b==
"textarea"&&y.defaultValue!=null?null:i&&Pe.call(e.childNodes),!c&&i!=null)for(g={},l=0;l<e.attributes.length;l++)g[(h=e.
attributes[l]).name]=h.value;for(l in g)h=g[l],l=="dangerouslySetInnerHTML"?p=h:l=="children"||l in y||l=="value"&&"defa\\
ultValue"in y||l=="checked"&&"defaultChecked"in y||we(e,l,null,h,s);for(l in y)h=y[l],l=="children"?d=h:l=="dangerouslyS\\
etInnerHTML"?f=h:l=="value"?_=h:l=="checked"?m=h:c&&typeof h!="function"||g[l]===h||we(e,l,h,g[l],s);if(f)c||p&&(f.__html==
p.__html||f.__html==e.innerHTML)||(e.innerHTML=f.__html),t.__k=[];else if(p&&(e.innerHTML=""),Tt(t.type=="template"?e.content:
e,Oe(d)?d:[d],t,n,o,b=="foreignObject"?"http://www.w3.org/1999/xhtml":s,i,u,i?i[0]:n.__k&&se(n,0),c,a),i!=null)for(l=i.length;l--;)
tt(i[l]);c&&b!="textarea"||(l="value",b=="progress"&&_==null?e.removeAttribute("value"):_!=null&&(_!==e[l]||b=="progress"&&
!_||b=="option"&&_!=g[l])&&we(e,l,_,g[l],s),l="checked",m!=null&&m!=e[l]&&we(e,l,m,g[l],s))}return e}function rt(e,t,n){
try{if(typeof e=="function"){var o=typeof e.__u=="function";o&&e.__u(),o&&t==null||(e.__u=e(t))}else e.current=t}catch(s){
S.__e(s,n)}}function At(e,t,n){var o,s;if(S.unmount&&S.unmount(e),(o=e.ref)&&(o.current&&o.current!=e.__e||rt(o,null,t)),
(o=e.__c)!=null){if(o.componentWillUnmount)try{o.componentWillUnmount()}catch(i){S.__e(i,t)}o.base=o.__P=o.__n=null}if(o=
e.__k)for(s=0;s<o.length;s++)o[s]&&At(o[s],t,n||typeof e.type!="function");n||tt(e.__e),e.__c=e.__=e.__e=void 0}function tr(e,t,n){
return this.constructor(e,n)}function Et(e,t,n){var o,s,i,u;t==document&&(t=document.documentElement),S.__&&S.__(e,t),s=
(o=typeof n=="function")?null:n&&n.__k||t.__k,i=[],u=[],nt(t,e=(!o&&n||t).__k=Qn(w,null,[e]),s||Se,Se,t.namespaceURI,!o&&
n?[n]:s?null:t.firstChild?Pe.call(t.childNodes):null,i,!o&&n?n:s?s.__e:t.firstChild,o,u),Vt(i,e,u),e.props.children=null}function It(e){function t(n){var o,s;return this.getChildContext||(o=new Set,(s={})[t.__c]=this,this.getChildContext=function(){
return s},this.componentWillUnmount=function(){o=null},this.shouldComponentUpdate=function(i){this.props.value!=i.value&&
o.forEach(function(u){u.__e=!0,Ye(u)})},this.sub=function(i){o.add(i);var u=i.componentWillUnmount;i.componentWillUnmount=
function(){o&&o.delete(i),u&&u.call(i)}}),n.children}return t.__c="__cC"+Rt++,t.__=e,t.Provider=t.__l=(t.Consumer=function(n,o){
return n.children(o)}).contextType=t,t}Pe=Ce.slice,S={__e:function(e,t,n,o){for(var s,i,u;t=t.__;)if((s=t.__c)&&!s.__)try{
if((i=s.constructor)&&i.getDerivedStateFromError!=null&&(s.setState(i.getDerivedStateFromError(e)),u=s.__d),s.componentDidCatch!=
null&&(s.componentDidCatch(e,o||{}),u=s.__d),u)return s.__E=s}catch(c){e=c}throw e}},Ct=0,Jn=function(e){return e!=null&&
e.constructor===void 0},xe.prototype.setState=function(e,t){var n;n=this.__s!=null&&this.__s!=this.state?this.__s:this.__s=
X({},this.state),typeof e=="function"&&(e=e(X({},n),this.props)),e&&X(n,e),e!=null&&this.__v&&(t&&this._sb.push(t),Ye(this))},
xe.prototype.forceUpdate=function(e){this.__v&&(this.__e=!0,e&&this.__h.push(e),Ye(this))},xe.prototype.render=w,Z=[],Nt=
typeof Promise=="function"?Promise.prototype.then.bind(Promise.resolve()):setTimeout,Pt=function(e,t){return e.__v.__b-t.
__v.__b},Ne.__r=0,Qe=Math.random().toString(8),ve="__d"+Qe,_e="__a"+Qe,Ot=/(PointerCapture)$|Capture$/i,et=0,Xe=St(!1),Ze=
St(!0),Rt=0;var ue,N,ot,jt,$e=0,zt=[],P=S,Dt=P.__b,Wt=P.__r,Ut=P.diffed,Bt=P.__c,Ht=P.unmount,qt=P.__;function Te(e,t){P.__h&&P.__h(
N,e,$e||t),$e=0;var n=N.__H||(N.__H={__:[],__h:[]});return e>=n.__.length&&n.__.push({}),n.__[e]}function U(e){return $e=
1,nr(Xt,e)}function nr(e,t,n){var o=Te(ue++,2);if(o.t=e,!o.__c&&(o.__=[n?n(t):Xt(void 0,t),function(c){var a=o.__N?o.__N[0]:
o.__[0],l=o.t(a,c);a!==l&&(o.__N=[l,o.__[1]],o.__c.setState({}))}],o.__c=N,!N.__f)){var s=function(c,a,l){if(!o.__c.__H)
return!0;var f=!1,p=o.__c.props!==c;if(o.__c.__H.__.some(function(h){if(h.__N){f=!0;var _=h.__[0];h.__=h.__N,h.__N=void 0,
_!==h.__[0]&&(p=!0)}}),i){var d=i.call(this,c,a,l);return f?d||p:d}return!f||p};N.__f=!0;var i=N.shouldComponentUpdate,u=N.
componentWillUpdate;N.componentWillUpdate=function(c,a,l){if(this.__e){var f=i;i=void 0,s(c,a,l),i=f}u&&u.call(this,c,a,
l)},N.shouldComponentUpdate=s}return o.__N||o.__}function Y(e,t){var n=Te(ue++,4);!P.__s&&Qt(n.__H,t)&&(n.__=e,n.u=t,N.__h.push(n))}function Jt(e){return $e=5,rr(function(){
return{current:e}},[])}function rr(e,t){var n=Te(ue++,7);return Qt(n.__H,t)&&(n.__=e(),n.__H=t,n.__h=e),n.__}function Gt(e){var t=N.context[e.__c],n=Te(ue++,9);return n.c=e,t?(n.__==null&&(n.__=!0,t.sub(N)),t.props.value):e.__}function or(){for(var e;e=zt.shift();){var t=e.__H;if(e.__P&&t)try{t.__h.some(Re),t.__h.some(st),t.__h=[]}catch(n){t.__h=
[],P.__e(n,e.__v)}}}P.__b=function(e){N=null,Dt&&Dt(e)},P.__=function(e,t){e&&t.__k&&t.__k.__m&&(e.__m=t.__k.__m),qt&&qt(
e,t)},P.__r=function(e){Wt&&Wt(e),ue=0;var t=(N=e.__c).__H;t&&(ot===N?(t.__h=[],N.__h=[],t.__.some(function(n){n.__N&&(n.
__=n.__N),n.u=n.__N=void 0})):(t.__h.some(Re),t.__h.some(st),t.__h=[],ue=0)),ot=N},P.diffed=function(e){Ut&&Ut(e);var t=e.
__c;t&&t.__H&&(t.__H.__h.length&&(zt.push(t)!==1&&jt===P.requestAnimationFrame||((jt=P.requestAnimationFrame)||sr)(or)),
t.__H.__.some(function(n){n.u&&(n.__H=n.u,n.u=void 0)})),ot=N=null},P.__c=function(e,t){t.some(function(n){try{n.__h.some(
Re),n.__h=n.__h.filter(function(o){return!o.__||st(o)})}catch(o){t.some(function(s){s.__h&&(s.__h=[])}),t=[],P.__e(o,n.__v)}}),
Bt&&Bt(e,t)},P.unmount=function(e){Ht&&Ht(e);var t,n=e.__c;n&&n.__H&&(n.__H.__.some(function(o){try{Re(o)}catch(s){t=s}}),
n.__H=void 0,t&&P.__e(t,n.__v))};var Kt=typeof requestAnimationFrame=="function";function sr(e){var t,n=function(){clearTimeout(
o),Kt&&cancelAnimationFrame(t),setTimeout(e)},o=setTimeout(n,35);Kt&&(t=requestAnimationFrame(n))}function Re(e){var t=N,
n=e.__c;typeof n=="function"&&(e.__c=void 0,n()),N=t}function st(e){var t=N;e.__c=e.__(),N=t}function Qt(e,t){return!e||
e.length!==t.length||t.some(function(n,o){return n!==e[o]})}function Xt(e,t){return typeof t=="function"?t(e):t}var Fe=["workflows","queues","topics","objects"];function k(e,t="",n="",{state:o="",filter:s="",after:i=""}={}){let u=[e,
t,n].filter(Boolean).map(a=>encodeURIComponent(a.replace(/\\p{Cs}/gu,"\\uFFFD"))),c=String(new URLSearchParams(Object.entries(
{state:o,filter:s,after:i}).filter(([,a])=>a)));return\`#/\${u.join("/")}\${c&&"?"}\${c}\`}function ee(e,t){return k(e.page,e.
name,e.id,{...e,after:"",...t})}function te(e){return k("search","","",{filter:e})}function Zt(e){let[t="",...n]=e.split(
"?"),[,o="",s="",i=""]=t.split("/").map(ir),u=c=>new URLSearchParams(n.join("?")).get(c)??"";return{page:o,name:s,id:i,state:u(
"state"),filter:u("filter"),after:u("after")}}function ir(e){try{return decodeURIComponent(e)}catch{return e}}function O(e){let t=e>0&&e<10?1:0;return e.toLocaleString("en",{maximumFractionDigits:t})}function M(e,t){return\`\${O(e)}\\
 \${t}\${e===1?"":"s"}\`}function B(e){return e<1024?\`\${e} B\`:e<1048576?\`\${O(e/1024)} KB\`:e<2**30?\`\${O(e/1048576)} MB\`:\`\${O(
e/2**30)} GB\`}function $(e){let t=Math.floor(e/1e3);return t<60?\`\${t} s\`:t<3600?\`\${Math.floor(t/60)} min\`:t<86400?\`\${Math.
floor(t/3600)} h\`:\`\${Math.floor(t/86400)} d\`}function ie(e){return e.charAt(0).toUpperCase()+e.slice(1)}function L(e,t){
return e.reduce((n,o)=>n+(t(o)??0),0)}var it=[["handlerErrors","handler error","handler errors"],["handlersStuck","stuck handler","stuck handlers"],["dropped",
"event dropped","events dropped"],["missed","event missed","events missed"],["overflowed","event overflowed","events ove\\
rflowed"],["deliveriesFailed","failed delivery","failed deliveries"],["invalid","invalid event","invalid events"],["refu\\
sed","refused connection","refused connections"]],ar={handlerErrors:"errors",handlersStuck:"errors",dropped:"loss",missed:"\\
loss",deliveriesFailed:"errors"};function Yt({nodes:e}){let t=new Map;for(let{id:n,view:o}of e)for(let s of o?.lost??[]){
let i=t.get(s.id)??{from:[],why:s.why};i.from.push(n),t.set(s.id,i)}return[...t].flatMap(([n,{from:o,why:s}])=>{let[i=""]=o,
u=\`: \${s.replace("cannot be dialled: Cannot connect to ","")}\`,c={isSevere:!0,symptom:"link",node:n};if(o.length>1){let f=\`\${o.
length} nodes have no connection to \`;return[{...c,parts:[f,{node:n},u]}]}let a=t.get(i)?.from.join()===n;return a&&i<n?
[]:[{...c,parts:[...a?[{node:n}," and ",{node:i}," have no connection"]:[{node:i}," has no connection to ",{node:n}],u]}]})}
function en({nodes:e,links:t}){let n=new Map;for(let o of t){let[,s,i]=o;i==="open"||i==="closing"||n.set(s,[...n.get(s)??
[],o])}return[...n].map(([o,s])=>{let i=s.reduce((l,[,,,f])=>l+f,0),u=s.some(([,,l])=>l==="dropping"),c=u?", and further\\
 events are dropped":"",a=s.length===1?"1 node":\`\${s.length} nodes\`;return{isSevere:u,symptom:"link",node:e[o]?.id??"",parts:[
{node:e[o]?.id??""},\` receives too slowly: \${B(i)} queued on \${a}\${c}\`]}})}var Me=class{#e=[];add({nodes:t},n){let o=this.#e,
s=new Map(t.flatMap(({id:i,view:u})=>u?[[i,u.counters]]:[]));for(o.push({at:n,counters:s});(o[0]?.at??n)<n-6e4;)o.shift();
return new Map([...s].flatMap(([i,u])=>{let c=o.find(l=>l.counters.has(i))?.counters.get(i)??u,a=it.flatMap(([l])=>{let f=(u[l]??
0)-(c[l]??0);return f>0?[[l,f]]:[]});return a.length===0?[]:[[i,new Map(a)]]}))}};function tn(e){return it.flatMap(([t])=>{
let n=[...e].map(([l,f])=>[l,f.get(t)??0]).filter(([,l])=>l>0).sort(([,l],[,f])=>f-l),[o]=n;if(o===void 0)return[];let s=n.
reduce((l,[,f])=>l+f,0),i=n.length-1,[u]=at(l=>l===t?s:0),c=[{node:o[0]},i===0?"":\` and \${i} more \${i===1?"node":"nodes"}\`,
\` in the last minute: \${u}\`],a=ar[t];return[{isSevere:!1,parts:c,...a&&{symptom:a}}]})}function at(e){return it.flatMap(
([t,n,o])=>{let s=e(t);return s<=0?[]:[\`\${O(s)} \${s===1?n:o}\`]})}function nn({nodes:e},t){let n=new Map;for(let{id:o,view:s}of e)for(let{name:i,sent:u,handlers:c,similar:a}of s?.events??
[]){let l=n.get(i)??{name:i,sent:0,rate:0,handlers:0,from:[],similar:a};l.sent+=u,l.handlers=Math.max(l.handlers,c),l.rate+=
t.of(["event",o,i],u,s?.uptime)??0,l.from.push(o),n.set(i,l)}return[...n.values()].sort((o,s)=>+(o.handlers>0)-+(s.handlers>
0)||s.rate-o.rate||s.sent-o.sent)}function rn(e){return e.filter(({handlers:t})=>t===0).slice(0,10).map(({name:t,sent:n,
from:o,similar:s})=>({isSevere:!1,parts:["No node handles the event ",{name:t},\`, which was sent \${O(n)} times by \`,{node:o[0]??
""},...s===""?[". Is the name misspelled?"]:[". Is it a misspelling of ",{name:s},"?"]]}))}function on({nodes:e},t){let n=e.
flatMap(({view:o})=>o?.states??[]);return Array.from(new Set(n.map(({name:o})=>o)),o=>{let s=n.filter(a=>a.name===o),i=new Set(
s.map(({hash:a})=>a)).size,{differed:u=0}=t.find(a=>a.name===o)??{},c=s.filter(({isStale:a})=>a).length;return{name:o,nodes:s.
length,versions:i,stale:c,differed:i===1?0:u+1}})}function sn(e){return e.filter(({differed:t})=>t>3).map(({name:t,versions:n})=>({
isSevere:!1,parts:["The replicated state ",{name:t},\` has \${n} different versions\`]}))}function an({nodes:e}){let t=new Map;
for(let{id:n,view:o}of e)for(let s of o?.warnings??[]){let i=s.message.replace(/:\\d+/g,":"),u=t.get(i),c=u!==void 0&&u.age<
s.age?u:{...s,id:n};t.set(i,{...c,ids:new Set([...u?.ids??[],n]),count:(u?.count??0)+1})}return[...t.values()].sort((n,o)=>n.
age-o.age)}function ae(e){return/^cli-[0-9a-f]{8}$/.test(e)}var ln=/^[0-9a-f]{32}$/;function he(e){return ae(e)?"the command line":ln.test(e)?e.slice(0,8):e}function lr(e){let t=e.
some(({role:n})=>n==="web");return new Map(e.map(({id:n,role:o})=>[n,o==="worker"&&!t?"server":o]))}function un(e){let t=lr(
e),n=new Map;for(let s of e.filter(({id:i})=>ln.test(i))){let i=t.get(s.id)||"node",u=s.host||s.address,c=u===""?\`\${i} \${he(
s.id)}\`:u.split(/[^a-z]/).includes(i)?u:\`\${i}@\${u}\`;n.set(c,[...n.get(c)??[],s])}let o=new Map;for(let[s,i]of n){let u=i.
filter(({goneFor:c})=>c===null);for(let c of i){let a=(c.goneFor===null?u:i).filter(p=>p!==c),f=c.pid>0&&a.every(({pid:p})=>p!==
c.pid)?\`[\${c.pid}]\`:\`[\${c.id.slice(0,6)}]\`;o.set(c.id,a.length>0?s+f:s)}}return o}var cn=1500,lt=location.origin+location.pathname.replace(/\\/?$/,"/"),ut=It(null);function x(){let e=Gt(ut);if(!e)throw new Error(
"The cluster has not answered yet");return e}var ce=class extends Error{constructor(n,o){super(o!==""&&!o.includes("</")?
o.trim():\`status \${n}\`);this.status=n}status};function ge(e){return e instanceof Error?e.message:String(e)}async function de(e,t){
let n=await fetch(lt+e,t),o=await n.text();if(n.ok)return o;throw new ce(n.status,o)}function F(e,t,n=!1){let{changes:o}=x(),
s=\`\${e}?\${new URLSearchParams(Object.entries(t).filter(([,l])=>l))}\`,[i,u]=U({url:s}),[c,a]=U(0);return Y(()=>{let l=new AbortController,
{signal:f}=l;async function p(){let h=performance.now();try{u({url:s,data:JSON.parse(await de(s,{signal:f}))})}catch(_){
if(f.aborted)return;let m=_ instanceof ce&&_.status===404;u(g=>({...g.url===s&&!m&&g,url:s,error:ge(_)}))}n&&setTimeout(
d,Math.max(cn,5*(performance.now()-h)))}function d(){f.aborted||(document.hidden?setTimeout(d,cn):p())}return p(),()=>l.
abort()},[s,o,c]),{...i.url===s&&i,reload:()=>a(c+1)}}function Ve({figures:e},t){return U(t.find(n=>e[n]))[0]}var ur=0;function r(e,t,n,o,s,i){t||(t={});var u,c,a=t;if("ref"in a)for(c in a={},t)c=="ref"?u=t[c]:a[c]=t[c];var l={type:e,props:a,
key:n,ref:u,__k:null,__:null,__b:0,__e:null,__c:null,constructor:void 0,__v:--ur,__i:-1,__u:0,__source:s,__self:i};if(typeof e==
"function"&&(u=e.defaultProps))for(c in u)a[c]===void 0&&(a[c]=u[c]);return S.vnode&&S.vnode(l),l}var cr=/("?)\\b(cli-[0-9a-f]{6,}|[0-9a-f]{32})\\b\\1/g,Le=70;function I({id:e}){let t=x().names.get(e);return r("a",{class:"\\
id",href:\`\${lt}explain/\${encodeURIComponent(e)}\`,title:t?\`\${t}
\${e}\`:e,children:t??he(e)})}function j({parts:e}){let{names:t}=x();function n(s){return typeof s=="string"?o(s):"node"in
s?r(I,{id:s.node}):r("b",{children:s.href?r("a",{href:s.href,children:s.name}):s.name})}function o(s){let i=[],u=0;for(let{
0:c,2:a="",index:l}of s.matchAll(cr))!t.has(a)&&!ae(a)||(i.push(s.slice(u,l),r(I,{id:a})),u=l+c.length);return[...i,s.slice(
u)]}return r("span",{children:e.map(n)})}function z({state:e}){return r("span",{class:\`badge is-\${e.replace(/\\W.*/s,"")}\`,
children:e})}function A({at:e}){if(!e)return null;let t=new Date(e);return r("time",{title:t.toJSON(),children:t.toLocaleString(
void 0,{dateStyle:"medium",timeStyle:"medium"})})}function ye({text:e}){return r("pre",{tabIndex:e.length>Le?0:void 0,children:dr(
e)})}function J({text:e}){return e.length<=Le?e?r("code",{children:e}):null:r("details",{children:[r("summary",{children:r(
"code",{children:[e.slice(0,Le/2),"\\u2026"]})}),r(ye,{text:e})]})}function V({text:e}){let[t=""]=e.slice(0,4*Le).split(\`\\

\`),n=r(j,{parts:[t]});return t===e?e?r("span",{class:"bad",children:n}):null:r("details",{children:[r("summary",{class:"\\
bad",children:n}),r("pre",{children:e})]})}function ne({labels:e}){return r("span",{class:"labels",children:e.map(([t,n])=>r(
"a",{href:te(\`\${t}=\${n}\`),children:[r("small",{children:t})," ",n]},t))})}function dr(e){try{return JSON.stringify(JSON.
parse(e),null,2)}catch{return e}}function G({route:{page:e,name:t,id:n},state:o,children:s}){return r("div",{class:"title",children:[r("nav",{"aria-label":"\\
Path",children:[r("a",{href:"#/",children:ie(e)}),n&&r("a",{href:k(e,t),children:t})]}),r("h1",{children:n||t}),o&&r(z,{
state:o}),r("span",{class:"actions",children:s})]})}function v({title:e,note:t,id:n,children:o}){return r("section",{children:[
r("h2",{children:[e," ",r("small",{children:t})]}),r("div",{id:n,children:o})]})}function D({facts:e,isLarge:t}){return r(
"dl",{id:"facts",class:t?"large":"",children:Object.entries(e).filter(([,n])=>!dn(n)).map(([n,o])=>r("div",{children:[r(
"dt",{children:n}),r("dd",{children:fn(o)})]},n))})}function R({items:e,columns:t,empty:n}){if(e.length===0)return r("p",
{class:"soft",children:n});let o=Object.entries(t).map(([s,i])=>{let u=e.map(i),c=u.every(a=>a===null||typeof a=="number");
return{head:s,cells:u,look:c?"number":s?"":"buttons"}}).filter(({cells:s})=>!s.every(dn));return r("table",{class:"items",
children:[r("thead",{children:r("tr",{children:o.map(({head:s,look:i})=>r("th",{class:i,children:s},s))})}),r("tbody",{children:e.
map((s,i)=>r("tr",{children:o.map(({head:u,cells:c,look:a})=>r("td",{class:a,"data-head":u,children:fn(c[i])},u))},i))})]})}
function Q({of:{data:e,error:t}}){return t?r("p",{class:"notice is-failed",role:"alert",children:r(j,{parts:[t]})}):e?null:
r("p",{class:"soft loading",children:"Loading\\u2026"})}function H({route:e,of:t,...n}){let{data:o,reload:s}=t;return r(w,
{children:[r(Q,{of:t}),o?.note&&r("p",{class:"notice is-blocked",children:o.note}),o&&r(R,{items:o.items,...n}),r(ct,{route:e,
next:o?.next??null,children:r("button",{type:"button",onClick:s,children:"Refresh"})})]})}function ct({route:e,next:t,children:n}){
return r("nav",{class:"pager","aria-label":"Pages",children:[n,e.after&&r("a",{href:ee(e,{}),children:"First page"}),t!==
null&&r("a",{href:ee(e,{after:t}),children:"Next page"})]})}function Ae({route:e,states:t}){return r("nav",{class:"tabs",
"aria-label":"States",children:t.map(n=>r("a",{href:ee(e,{state:n}),"aria-current":n===e.state,children:n},n))})}function fe({
id:e,label:t,text:n,to:o}){return r("form",{role:"search",onSubmit:s=>{s.preventDefault(),location.hash=o(s.currentTarget.
querySelector("input")?.value.trim()??"")},children:r("input",{id:e,type:"search",defaultValue:n,placeholder:t,"aria-lab\\
el":t,autocomplete:"off",autocapitalize:"off",spellcheck:!1},n)})}function W(){return r("p",{class:"notice",children:["S\\
earch, data and actions need a credential:"," ",r("code",{children:"inspect(node, { credential })"})]})}function dn(e){return e===
""||e===!1||e===void 0}function fn(e){return typeof e=="number"?O(e):e===null?"\\u2013":e||null}var pn=24,fr={suspect:"does not answer",stranger:"not a member"};function Ee(){let{cluster:e,events:t,states:n,traffic:o}=x(),
{nodes:s,links:i}=e,u=an(e).slice(0,50),c=o.flatMap(({sent:a})=>a??[]);return r(w,{children:[r(D,{isLarge:!0,facts:{nodes:s.
filter(({member:a})=>a==="alive"||a==="self").length,connections:new Set(i.map(([a,l])=>[a,l].sort().join())).size,"even\\
ts/s":c.length>0?L(c,Number):null,"in send queues":B(L(i,a=>a[3]))}}),r(v,{id:"nodes",title:"Nodes",children:r(pr,{})}),
r("div",{class:"columns",children:[s.length>1&&r(mr,{...e}),t.length>0&&r(v,{id:"events",title:"Events",children:r(R,{items:t.
slice(0,100),columns:{name:({name:a})=>a,"events/s":({rate:a})=>a,total:({sent:a})=>a,"handled by":({handlers:a})=>a>0?M(
a,"node"):r("span",{class:"bad",children:"no node"})}})}),n.length>0&&r(v,{id:"states",title:"Replicated state",children:r(
R,{items:n,columns:{name:({name:a})=>a,nodes:({nodes:a})=>a,entries:({versions:a})=>a===1?"in sync":\`\${a} versions\`,"":({
stale:a})=>a>0&&\`\${a} fetching\`}})})]}),u.length>0&&r(v,{id:"warnings",title:"Last warnings",children:r(R,{items:u,columns:{
ago:({age:a})=>r("time",{children:$(a)}),node:({id:a,ids:l})=>r("span",{children:[r(I,{id:a})," ",r("small",{children:l.
size>1&&\`and \${l.size-1} more\`})]}),message:({level:a,message:l,count:f})=>r("span",{class:a==="error"?"lines bad":"line\\
s",children:[r(j,{parts:[l]})," ",r("small",{children:f>1&&\`\${f} times\`})]})}})})]})}function pr(){let{cluster:{self:e,nodes:t,
links:n},traffic:o,troubles:s}=x(),i=t.find(({id:a})=>a===e)?.view?.lost??[],u=t.map(()=>0);for(let[,a,,l]of n)u[a]=(u[a]??
0)+l;let c=t.map((a,l)=>{let f=a.member==="failed"||a.member==="suspect",p=f||a.isSilent?2:Number(s.has(a.id));return{...a,
...o[l],queued:u[l]??0,isLost:f,rank:p}});return r(R,{items:c.sort((a,l)=>l.rank-a.rank),columns:{node:({id:a})=>r("span",
{children:[r(I,{id:a})," ",r("small",{children:a===e&&"this node"})]}),state:({isLost:a,member:l,view:f})=>r(z,{state:a||
!f?fr[l]??l:f.state}),up:({view:a})=>a&&$(a.uptime),"sent/s":({sent:a})=>a,"received/s":({received:a})=>a,handlers:({view:a})=>a&&
a.running,"send queue":({queued:a})=>B(a),"since start"({id:a,member:l,isSilent:f,view:p}){return p?at(d=>p.counters[d]??
0).join(" \\xB7 "):f?r("span",{class:"bad",children:"does not answer in time"}):l!=="alive"?"":i.some(d=>d.id===a)?"unrea\\
chable from this node":"does not use inspect()"}}})}function mr({nodes:e,links:t}){let n=new Map(t.map(a=>[a[0]*e.length+
a[1],a])),o=new Set([...e.flatMap(({id:a,view:l})=>l?.lost.flatMap(f=>[f.id,a])??[]),...t.flatMap(([a,l,f])=>f==="open"?
[]:[e[l]?.id,e[a]?.id])]),s=[...new Set([...o,...e.map(({id:a})=>a)])].slice(0,pn),i=[...e.entries()].filter(([,{id:a,member:l}])=>l!==
"failed"&&s.includes(a));function u(a,l){let f=e[a]?.view,p=f?.lost.find(({id:y})=>y===e[l]?.id),d=n.get(f?a*e.length+l:
l*e.length+a);if(p)return r("td",{class:"is-failed",title:p.why,children:"lost"},l);if(!d)return r("td",{title:a===l?"":
"no connection"},l);let[,,h,_,m]=d;return r("td",{class:\`is-\${h==="open"?"done":h==="dropping"?"failed":"blocked"}\`,title:\`\${h}\\
, \${B(_)} queued\`,children:h==="open"&&m>=0?\`\${O(m)} ms\`:h},l)}let c=e.length>pn?\`; \${i.length} of \${e.length} nodes\`:"";
return r(v,{id:"links",title:"Connections",note:\`rows send, columns receive\${c}\`,children:r("table",{children:[r("thead",
{children:r("tr",{children:[r("th",{}),i.map(([a],l)=>r("th",{children:l+1},a))]})}),r("tbody",{children:i.map(([a,{id:l}],f)=>r(
"tr",{children:[r("th",{scope:"row",children:[f+1," ",r(I,{id:l})]}),i.map(([p])=>u(a,p))]},l))})]})})}function Ie(e,t){return e?t?"":"no answer":"no server"}var mn=["failed","blocked","overdue","dead letters","stuck items"];function _n(e,t){let{nodes:n,queues:o=[],topics:s=[],
workflows:i=[]}=e,u=n.flatMap(({id:_,view:m})=>m?.objects.map(g=>({...g,id:_}))??[]),c=n.flatMap(({id:_,view:m})=>m?.totals?.
map(g=>({...g,id:_,at:m.uptime}))??[]),a=(_,m)=>_.filter(g=>g.name===m),l=(_,m)=>{let g=a(c,_);return g.length>0?L(g,y=>y[m]):
null},f=(_,m)=>{let g=a(c,_).flatMap(y=>t.of([m,y.id,_],y[m]??0,y.at)??[]);return g.length>0?L(g,Number):null},p=(_,m,g,y)=>{
let b=a(u,m),C=l(m,"unlabelledPartitions"),E=C?\`relabelling, \${C} of \${b[0]?.partitions} partitions left\`:"";return{kind:_,
name:m,href:k(_,m),note:g||E,figures:y,reports:b}},d=[...i.map(({name:_,hasServer:m,health:g})=>p("workflows",_,Ie(m,g),
{"runs/s":f(_,"doneRuns"),overdue:g?.overdue,blocked:g?.blocked,failed:g?.failed,"done since start":l(_,"doneRuns")})),...o.
map(({name:_,counts:m,stats:g,outbox:y})=>p("queues",_,g?.paused?"paused":Ie(!y?.isOrphaned,m),{"jobs/s":m&&t.of(["queue",
_],m.ended??0),ready:m&&Math.max(0,(m.waiting??0)-(g?.delayed??0)),running:m?.running,failed:m?.failed,done:m?.done})),...s.
map(({name:_,hasServer:m,stats:g})=>p("topics",_,Ie(m,g),{"messages/s":g&&t.of(["topic",_],g.end),lag:g&&Math.max(0,...g.
consumers.map(({lag:y})=>y)),"dead letters":g&&L(g.consumers,({failed:y})=>y),published:g?.end}))],h=[...new Set(u.map(({
name:_})=>_))].filter(_=>a(d,_).length===0);return[...d,...h.sort().map(_=>p("objects",_,"",{"calls/s":f(_,"calls"),"wai\\
ting calls":L(a(u,_),m=>m.waiting),"stuck items":L(a(u,_),m=>m.stuck),"in memory":L(a(u,_),m=>m.objects)}))]}var je={"jobs retry":{label:"Retry",args:"QUEUE JOB",about:"retries a failed job"},"jobs retry-all":{label:"Retry all",args:"\\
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
isFinal:!0}};function hn(e){return je[e].args.split(" ").map(t=>({name:t.replace(/[^A-Z]/g,"").toLowerCase(),isOptional:t.startsWith(
"[")}))}function T({label:e,...t}){let{isOpen:n,propose:o}=x();return n?r("button",{type:"button",onClick:()=>o(t),children:e??je[t.
action].label}):null}function gn({proposal:e,onClose:t,onOutcome:n}){let{action:o,args:s,suggested:i=[],note:u}=e,{label:c,
about:a,isFinal:l}=je[o],f=hn(o),p=Jt(null),[d,h]=U(!1),[_,m]=U("");Y(()=>p.current?.showModal(),[]);async function g(y){
y.preventDefault();let b=Array.from(p.current?.querySelectorAll("input")??[],({value:C})=>C);h(!0),m("");try{let C=await _r(
{action:o,args:[...s,...b]});p.current?.close(),n({text:C,state:"done"})}catch(C){let E=ge(C);if(!p.current?.open)return n(
{text:E,state:"failed"});m(E),h(!1)}}return r("dialog",{ref:p,"aria-labelledby":"question",onClose:t,children:r("form",{
onSubmit:g,children:[r("h2",{id:"question",children:[c,"?"]}),r("p",{children:["This ",a,". ",u," ",r("b",{children:l&&"\\
It cannot be undone."})]}),r("dl",{children:s.map((y,b)=>r("div",{children:[r("dt",{children:f[b]?.name}),r("dd",{children:y})]},
b))}),f.slice(s.length).map(({name:y,isOptional:b},C)=>r("label",{children:[y==="data"?"data, as JSON":y,r("input",{required:!b,
defaultValue:i[C],autocapitalize:"off"})]},y)),d&&r("p",{role:"status",children:"The action is running. It continues if \\
you close this dialog."}),_&&r("p",{class:"bad",role:"alert",children:_}),r("p",{class:"actions",children:[r("button",{type:"\\
button",onClick:()=>p.current?.close(),children:d?"Close":"Back"}),r("button",{type:"submit",disabled:d,class:l?"is-fail\\
ed":"is-running",children:c})]})]})})}async function _r(e){try{return await de("ui.action",{method:"POST",headers:{"x-de\\
vts":"action"},body:JSON.stringify(e)})}catch(t){let n=t instanceof ce&&t.status===403&&hr(e);if(!n)throw t;return await de(
n,{method:"POST",headers:{"x-devts":"retry"}}),"Retried."}}function hr({action:e,args:t}){let[n,o,s]=t.map(encodeURIComponent);
return e==="jobs retry"?\`retry/\${n}/\${o}\`:e==="workflows retry"?\`retry-run?workflow=\${n}&id=\${o}\`:e==="topics retry"&&s===
"all"&&\`retry-messages?topic=\${n}&consumer=\${o}\`}function yn(e){let t=[...new Set(e)].sort((p,d)=>p-d),n=t.slice(1).map((p,d)=>p-(t[d]??0)),[o,s]=[0,1/0];for(let p of n.
toSorted((d,h)=>d-h)){if(p>=1e4&&p>4*o){s=p;break}o+=p}let i=n.filter(p=>p>=s).length,u=1-Math.min(.6,i*.14),c=i>0?1-u*Math.
min(1,o/100):0,a=new Map,l=0;return{stretches:n.map((p,d)=>{let[h=0,_]=[t[d],p>=s],m=_?c/i:(1-c)*p/o,g={from:h,length:p,
left:l,width:m,isFolded:_};return a.set(h+p,l+=m),g}),placeOf:p=>a.get(p)??0}}function q(e){if(e<1e3)return\`\${Math.max(0,
Math.round(e))} ms\`;if(e<59950)return\`\${Number((e/1e3).toFixed(1))} s\`;let[t,n,o,s]=e<3599500?["min","s",1e3,60]:e<8637e4?
["h","min",6e4,60]:["d","h",36e5,24],i=Math.round(e/o),u=i%s>0?\` \${i%s} \${n}\`:"";return\`\${Math.floor(i/s)} \${t}\${u}\`}var De=8,dt=15e3,gr={queue:["Queue ","ready job"],outbox:["Outbox of ","row"],consumer:["Consumer ","message"],alarms:["\\
Objects ","overdue alarm"],overdue:["Workflow ","overdue run"],blocked:["Workflow ","blocked run"]};function bn(){let{outages:e}=x();
return e.length===0?null:r("div",{id:"outages",children:e.map(({kind:t,isSevere:n,title:o,details:s,results:i})=>r("div",
{class:\`notice is-\${n?"failed":"blocked"}\`,children:[r("h2",{children:r(j,{parts:o})}),r(j,{parts:s}),i.length>0&&r("det\\
ails",{children:[r("summary",{children:M(i.length,"consequence")}),r(ft,{problems:i})]})]},t))})}function ft({problems:e,
id:t}){let n=e.map(({isSevere:o,parts:s},i)=>r("li",{class:o?"is-failed":"is-blocked",children:r(j,{parts:s})},i));return r(
wn,{id:t,look:"problems",items:n})}function We({backlogs:e}){if(e.length===0)return null;let t=Math.max(...e.map(({past:s})=>s[0]?.[0]??
0)),n=Math.max(2,Math.ceil(t/6e4)),o=e.map((s,i)=>r(yr,{finding:s,minutes:n},i));return r(v,{title:"Backlogs",note:\`last\\
 \${n} minutes\`,children:r(wn,{id:"trends",look:"trends",items:o})})}function wn({id:e,look:t,items:n}){return r(w,{children:[
r("ul",{id:e,class:t,children:n.slice(0,De)}),n.length>De&&r("details",{children:[r("summary",{children:[n.length-De," m\\
ore"]}),r("ul",{class:t,children:n.slice(De)})]})]})}function yr({finding:e,minutes:t}){let{kind:n,name:o,consumer:s,count:i,
wait:u,state:c,change:a,within:l}=e,[f,p]=gr[n],d=x().features.find(g=>g.name===o)??{name:o},h=s?[{name:s,href:k("topics",
o,s)}," of "]:[],_=q(Math.round(l/5e3)*5e3),m=[a!==0&&\`\${a>0?"+":"\\u2212"}\${O(Math.abs(a))} in \${_}\`,u&&\`oldest \${$(u)}\`];
return r("li",{class:\`is-\${c}\`,children:[r(z,{state:c}),r(j,{parts:[f,...h,d]}),r("span",{children:[r("b",{children:M(i,
p)})," ",r("small",{children:m.filter(Boolean).join(", ")})]}),r(br,{points:[...e.past,[0,i]],minutes:t})]})}function br({
points:e,minutes:t}){let n=Math.max(...e.map(([,i])=>i)),o=t*6e4/dt,s=Array.from({length:o},(i,u)=>{let c=(o-1-u)*dt,a=e.
findLast(([l])=>l>=c&&l<c+3*dt);return a?r("i",{style:{height:\`\${100*a[1]/n}%\`},title:\`\${O(a[1])}, \${$(a[0])} ago\`},u):r(
"i",{class:"unknown"},u)});return r("span",{class:"chart",role:"img","aria-label":\`Up to \${O(n)} in \${t} minutes\`,children:s})}var wr={object:"objects",run:"workflows",job:"queues"},pt={item:({kind:e,feature:t,key:n})=>r("a",{href:k(wr[e],t,n),children:n}),
kind:({kind:e,feature:t})=>r("span",{children:[e," of ",r("b",{children:t})]}),state:({state:e})=>e&&r(z,{state:e}),labels:({
labels:e})=>e.length>0&&r(ne,{labels:e})};function mt({feature:e,head:t}){let n=e.figures[t]??null;return n?mn.includes(
t)?r("b",{class:"bad",children:O(n)}):r("span",{children:O(n)}):r("span",{class:"soft",children:n??"\\u2013"})}function re({
route:e,feature:t,more:n,children:o}){let{backlogs:s,isOpen:i}=x(),u=Object.keys(t.figures).map(c=>[c,r(mt,{feature:t,head:c},
c)]);return r(w,{children:[r(G,{route:e,state:t.note,children:o}),r(D,{isLarge:!0,facts:{...Object.fromEntries(u),...n}}),
r(We,{backlogs:s.filter(({name:c})=>c===t.name)}),i&&t.reports.some(({stuck:c})=>c)&&r(vr,{route:e})]})}function vr({route:{
page:e,name:t}}){let n=F("ui.stuck",{name:t});return r(v,{title:"Stuck items",note:"published, but not taken by their ta\\
rgets",children:[r(Q,{of:n}),r(R,{items:n.data??[],columns:{from:({key:o})=>e==="objects"?r("a",{href:k(e,t,o),children:o}):
o,to:({target:o})=>o,error:({error:o})=>r(V,{text:o}),"":({id:o})=>r(_t,{id:o})}})]})}function _t({id:e}){return r("span",
{class:"actions",children:[r(T,{action:"stuck retry",args:[e]}),r(T,{action:"stuck discard",args:[e]})]})}function Ue({route:e,
item:t}){let{failedRun:n,handling:o}=t,s=e.page==="queues";if(n){let u=\`The run below has failed with this \${s?"job":"ch\\
ild"}, and retries it.\`;return r(T,{action:"workflows retry",args:[n.workflow,n.id],note:u})}let i=o?"Its run already ha\\
s the failure, and will not get the new result.":"";return r(T,{action:s?"jobs retry":"workflows retry",args:[e.name,e.id],
note:i})}function Be({workflow:e,id:t,step:n}){return r("span",{children:[r("a",{href:k("workflows",e,t),children:[e," /\\
 ",t]})," ",r("small",{children:["step ",n]})]})}function He({values:e}){return r("div",{class:"columns",children:Object.
entries(e).map(([t,n])=>n?r(v,{title:t,children:r(ye,{text:n})},t):null)})}function pe({route:{name:e,id:t}}){let n=F("u\\
i.matches",{filter:t}),{items:o=[],note:s}=n.data??{},i=o.filter(({feature:u,key:c})=>u!==e||c!==t);return i.length===0&&
!s&&!n.error?null:r(v,{id:"related",title:"Related",note:"the same id, or a label with it",children:[r(Q,{of:n}),s&&r("p",
{class:"notice",children:s}),r(R,{items:i,columns:pt})]})}var kr=5;function vn({route:e,feature:t}){let{isOpen:n}=x(),o=t.reports.flatMap(s=>s.largest).sort((s,i)=>i[1]-s[1]).slice(
0,5);return r(w,{children:[r(re,{route:e,feature:t}),n?r(xr,{route:e}):r(W,{}),r("div",{class:"columns",children:[r(v,{id:"\\
owners",title:"Owners",children:r(R,{items:t.reports.filter(({owned:s})=>s>0),empty:"No inspected node owns a partition.",
columns:{node:({id:s})=>r(I,{id:s}),partitions:({owned:s})=>s,"in memory":({objects:s})=>s}})}),r(v,{id:"largest",title:"\\
Largest in memory",children:r(R,{items:o,empty:"No object is in memory.",columns:{key:([s])=>n?r("a",{href:k("objects",e.
name,s),children:s}):s,size:([,s])=>B(s)}})})]})]})}function xr({route:e}){return r("section",{id:"keys",children:[r("di\\
v",{class:"filters",children:[r("h2",{children:"Keys"}),r(fe,{id:"filter",label:"Start of a key, or label=value",text:e.
filter,to:t=>ee(e,{filter:t})})]}),r(H,{route:e,of:F("ui.objects",e),empty:"No object was found.",columns:{key:({key:t})=>r(
"a",{href:k("objects",e.name,t),children:t}),labels:({labels:t})=>t.length>0&&r(ne,{labels:t})}})]})}function kn({route:e}){
let t=F("ui.object",e,!0),n=t.data,{log:o=[],outbox:s=[]}=n?.details??{};return r(w,{children:[r(G,{route:e}),r(Q,{of:t}),
n&&r(w,{children:[r(D,{facts:{labels:n.labels.length>0&&r(ne,{labels:n.labels}),alarm:n.alarm?r(A,{at:n.alarm}):"none"}}),
s.length>0&&r(Sr,{items:s}),r(pe,{route:e}),r("div",{class:"columns",children:[r(v,{id:"rows",title:"Rows",children:[r(R,
{items:n.rows,empty:"This object has no rows.",columns:{row:([i])=>i,version:([,,i])=>i,value:([,i])=>n.rows.length>kr?r(
J,{text:i}):r(ye,{text:i})}}),r(ct,{route:e,next:n.next})]}),o.length>0&&r(v,{id:"log",title:"End of the log",children:r(
R,{items:o,columns:{position:([i])=>\`#\${i}\`,entry:([,i])=>r(J,{text:i})}})})]}),!n.details&&r("p",{class:"notice",children:"\\
The log and the outbox cannot be read while the cluster is frozen, or has servers of 0.6.0."})]})]})}function Sr({items:e}){
let{features:t}=x();function n({feature:o,key:s}){let i=t.find(({name:l})=>l===o)??t.find(({name:l})=>o.startsWith(\`\${l}\\
/\`));if(!i)return o;let{kind:u,name:c}=i,a=u==="objects"?s:u==="workflows"?s.slice(s.indexOf("/")+1):"";return r("a",{href:k(
u,c,a),children:[c,a&&\` / \${a}\`]})}return r(v,{id:"outbox",title:"Outbox",note:"the first items that have not arrived ye\\
t",children:r(R,{items:e,columns:{to:n,method:({method:o})=>o,state:({error:o})=>o?r(V,{text:o}):"waiting","":({id:o,error:s})=>s&&
r(_t,{id:o})}})})}var Cr={workflows:"Runs that the present servers have finished",queues:"Finished jobs that are still stored"};function xn(){
let{outages:e,others:t,backlogs:n,features:o,isChecking:s}=x();return r(w,{children:[e.length+t.length+n.length===0&&r("\\
div",{id:"problems",class:\`notice is-\${s?"running":"done"}\`,children:r("b",{children:s?"Checking for problems\\u2026":"No\\
 problems."})}),t.length>0&&r(v,{title:"Problems",children:r(ft,{id:"problems",problems:t})}),r(We,{backlogs:n}),r("div",
{class:"columns features",children:Fe.map(i=>r(Nr,{kind:i,features:o.filter(u=>u.kind===i)},i))}),o.length===0&&r(Ee,{})]})}
function Nr({kind:e,features:t}){if(!t[0])return null;let n=Object.keys(t[0].figures);return r("section",{id:e,children:r(
"table",{children:[r("thead",{children:r("tr",{children:[r("th",{children:r("h2",{children:ie(e)})}),n.map(o=>r("th",{class:"\\
number",title:o.startsWith("done")?Cr[e]:void 0,children:o},o))]})}),r("tbody",{children:t.map(o=>r("tr",{children:[r("t\\
d",{children:[r("a",{href:o.href,children:o.name})," ",o.note&&r(z,{state:o.note})]}),n.map(s=>r("td",{class:"number",children:r(
mt,{feature:o,head:s})},s))]},o.name))})]})})}var Pr=["failed","ready","running","delayed","done","cancelled"];function Sn({route:e,feature:t}){let{name:n,figures:o}=t,
{cluster:s,isOpen:i}=x(),{stats:u,outbox:c,failed:a=[]}=s.queues?.find(p=>p.name===n)??{},l=Ve(t,["failed","ready"])??"d\\
one",f={delayed:u?.delayed,"oldest wait":u&&o.ready?$(u.oldestWait):"","in the outbox":c?.count};return r(w,{children:[r(
re,{route:e,feature:t,more:f,children:[a.length>0&&r(T,{action:"jobs retry-all",args:[n],note:"Runs that have failed wit\\
h them need their own retry."}),r(T,{action:u?.paused?"jobs resume":"jobs pause",args:[n]})]}),i?r(Or,{route:{...e,state:e.
state||l}}):r(w,{children:[r(v,{id:"failed",title:"Newest failed jobs",children:r(R,{items:a,empty:"No job has failed.",
columns:{job:({id:p})=>p,error:({error:p})=>r(V,{text:p})}})}),r(W,{})]})]})}function Or({route:e}){return r("section",{
id:"jobs",children:[r(Ae,{route:e,states:Pr}),r(H,{route:e,of:F("ui.jobs",e),empty:\`There are no \${e.state} jobs.\`,columns:{
job:({id:t})=>r("a",{class:"id",href:k("queues",e.name,t),children:t}),added:({added:t})=>r(A,{at:t}),run:({parent:t})=>t&&
r("a",{href:k("workflows",t.workflow,t.id),children:t.id}),attempts:({attempts:t})=>t,data:({data:t})=>t&&r(J,{text:t}),
result:({result:t})=>t&&r(J,{text:t}),error:({error:t})=>t&&r(V,{text:t}),handled:({handling:t})=>t==="handled"&&"by its\\
 run"}})]})}function Cn({route:e}){let t=F("ui.job",e,!0),n=t.data;return r(w,{children:[r(G,{route:e,state:n?.cancelled?
"cancelled":n?.state,children:[n?.state==="failed"&&r(Ue,{route:e,item:n}),n&&r(T,{action:"jobs remove",args:[e.name,e.id]})]}),
r(Q,{of:t}),n&&r(w,{children:[r(D,{facts:{"awaited by":n.parent&&r(Be,{...n.parent}),failure:n.handling==="handled"&&"ha\\
ndled by the run",key:n.key&&r("a",{href:te(n.key),children:n.key}),group:n.group,attempts:n.attempts,priority:n.priority||
"",added:r(A,{at:n.added}),due:n.state==="waiting"&&n.due>0&&r(A,{at:n.due}),started:n.started>0&&r(A,{at:n.started}),ended:n.
ended>0&&r(A,{at:n.ended}),worker:n.node&&r(I,{id:n.node})}}),n.error&&r(v,{title:"Last error",children:r(V,{text:n.error})}),
r(He,{values:{Data:n.data,Progress:n.progress,Result:n.result}}),!n.parent&&r(pe,{route:e})]})]})}function Nn({route:e}){let t=F("ui.matches",e),n=x().features.filter(({name:o})=>o.includes(e.filter));return r(w,{children:[
r("h1",{children:["Results for \\u201C",e.filter,"\\u201D"]}),n.length>0&&r(v,{title:"Features",children:r("span",{class:"\\
labels",children:n.map(({name:o,href:s})=>r("a",{href:s,children:o},o))})}),r("section",{id:"matches",children:r(H,{route:e,
of:t,columns:pt,empty:"No object, run or job was found. Enter a whole key or id, the value of a label, or name=value."})})]})}var Pn={position:({position:e})=>\`#\${e}\`,time:({time:e})=>r(A,{at:e}),key:({key:e})=>e&&r("a",{href:te(e),children:e}),data:({
data:e})=>r(J,{text:e})},On={lag:({lag:e})=>e,"oldest wait":({lag:e,oldestWait:t})=>e>0?$(t):null,retrying:({retrying:e})=>e,
"dead letters":({failed:e})=>e};function Rn({name:e}){return x().cluster.topics?.find(t=>t.name===e)?.stats??void 0}function $n({
route:e,feature:t}){let{isOpen:n}=x(),o=Rn(e),s={retained:o&&o.end-o.start,size:o&&\`\${B(o.bytes)} of \${B(o.maxBytes)}\`,"\\
kept for":o&&Number.isFinite(o.maxAge)&&$(o.maxAge)};return r(w,{children:[r(re,{route:e,feature:t,more:s}),o&&r(v,{id:"\\
consumers",title:"Consumers",children:r(R,{items:o.consumers,empty:"The topic has no consumers.",columns:{consumer:({name:i})=>r(
"a",{href:k("topics",e.name,i),children:i}),...On,"last error":({error:i})=>i&&r(V,{text:i}),"":({name:i,failed:u})=>n&&
u>0&&r("a",{href:k("topics",e.name,i),children:"Show dead letters"})}})}),n?r(Rr,{route:e}):r(W,{})]})}function Rr({route:e}){
return r(v,{title:"Messages",note:"newest first",children:r(H,{route:e,of:F("ui.messages",e),columns:Pn,empty:"No messag\\
es are retained here."})})}function Tn({route:e}){let t=Rn(e)?.consumers.find(({name:s})=>s===e.id),n=Object.entries(On).
map(([s,i])=>[s,t&&i(t)]),o=[e.name,e.id,"all"];return r(w,{children:[r(G,{route:e,children:t&&t.failed>0&&r(w,{children:[
r(T,{action:"topics retry",args:o,label:"Retry all"}),r(T,{action:"topics discard",args:o,label:"Discard all"})]})}),r(D,
{isLarge:!0,facts:Object.fromEntries(n)}),t?.error&&r(v,{title:"Last error",children:r(V,{text:t.error})}),x().isOpen?r(
$r,{route:e}):r(W,{})]})}function $r({route:e}){return r(v,{title:"Dead letters",note:"oldest first",children:r(H,{route:e,
of:F("ui.letters",e),empty:"There are no dead letters.",columns:{...Pn,attempts:({attempts:t})=>t,error:({error:t})=>r(V,
{text:t}),"":({position:t})=>r("span",{class:"actions",children:[r(T,{action:"topics retry",args:[e.name,e.id,\`\${t}\`]}),
r(T,{action:"topics discard",args:[e.name,e.id,\`\${t}\`]})]})}})})}var Tr=.12,Fr={job:"queues",run:"workflows",method:"objects"};function Fn({run:e}){if(e.steps.length===0)return r("p",{class:"\\
soft",children:"No step has begun."});let{stretches:t,placeOf:n}=yn([e.started,...e.steps.flatMap(s=>[s.started,gt(e,s)])]),
o=t.filter(({isFolded:s})=>s);return r("ol",{class:"timeline",children:[r("li",{class:"axis","aria-hidden":"true",children:[
r("span",{}),r("span",{class:"track",children:Vr(t).map(s=>r("i",{class:s.isFolded?"fold":"span",style:ht(s),title:q(s.length)+
(s.isFolded?", not to scale":""),children:s.width>=Tr&&q(s.length)},s.from))})]}),e.steps.map(s=>{let{name:i,kind:u,state:c,
started:a,child:l,result:f,error:p}=s,d=n(a),h=n(gt(e,s))-d;return r("li",{children:[r("span",{children:[r("b",{children:i}),
" ",r("small",{children:u!=="do"&&u})]}),r("span",{class:"track",children:[o.map(_=>r("i",{class:"fold",style:ht(_)},_.from)),
r("i",{class:\`bar is-\${Mr(s)}\`,style:ht({left:d,width:h}),title:\`Began \${new Date(a).toLocaleString()}\`})]}),r("div",{children:[
l&&r("a",{class:"child",href:k(Fr[l.kind],l.name,l.id),children:l.kind==="method"?\`\${l.method}() of \${l.name} / \${l.id}\`:
\`\${l.kind} of \${l.name}\`}),r("span",{class:c==="failed"?"bad":"soft",children:r(j,{parts:[Lr(e,s)]})}),!s.isTimedOut&&r(
J,{text:f}),p&&(p.stack||c!=="failed")&&r("details",{children:[r("summary",{class:"soft",children:"Last error"}),r("pre",
{children:p.stack||p.message})]})]})]},\`\${u} \${i}\`)})]})}function gt(e,{ended:t}){return t??e.ended??e.now}function ht({
left:e,width:t}){return{left:\`\${100*e}%\`,width:\`\${100*t}%\`}}function Mr({kind:e,state:t}){return e==="do"?t==="waiting"?
"retried":t:t==="done"&&e!=="call"?"waited":t}function Vr(e){let t=[];for(let n of e){let o=t.at(-1);if(!o||o.isFolded||
n.isFolded)t.push(n);else{let s=o.length+n.length;t.splice(-1,1,{...o,length:s,width:o.width+n.width})}}return t}function Lr(e,t){
let{kind:n,state:o,attempts:s,due:i,error:u,isTimedOut:c}=t,a=q(gt(e,t)-t.started),l=i===null?"":i>=e.now?\`in \${q(i-e.now)}\`:
\`\${q(e.now-i)} ago\`;if(o==="cancelled")return\`cancelled after \${a}\`;if(n==="patched")return"took the new branch";if(n===
"sleep")return l?\`ends \${l}\`:a;if(n==="waitFor")return o==="waiting"?l?\`times out \${l}\`:\`waits for \${a}\`:\`\${c?"timed out":
"received"} after \${a}\`;if(n==="call"&&o==="waiting")return l?\`times out \${l}\`:\`waits for \${a}\`;let f=u?\`: \${u.message}\`:
"",p=s>1?\`\${s} attempts\`:"";return o==="failed"?\`failed\${p&&\` after \${p}\`}\${f}\`:o==="done"?p?\`\${a}, \${p}\`:a:o==="running"?
\`\${p?\`attempt \${s}, \`:""}runs for \${a}\`:l?\`attempt \${s+1} \${l}\${f}\`:"interrupted"}var Mn=["failed","blocked","overdue"];function Vn({route:e,feature:t}){let{isOpen:n}=x(),o=Ve(t,Mn)??"running",s={...e,state:e.
state||o},{data:i,...u}=F(n?"ui.runs":"runs",{...s,workflow:s.name}),c=i&&"runs"in i?{items:i.runs,next:null,note:i.hasMore?
"There are more runs.":""}:i,a=l=>k("workflows",s.name,l);return r(w,{children:[r(re,{route:s,feature:t}),r("section",{id:"\\
runs",children:[r("div",{class:"filters",children:[r(Ae,{route:s,states:[...Mn,"running","done","cancelled"]}),r(fe,{id:"\\
filter",label:n?"Id of a run, or label=value":"Id of a run",text:s.filter,to:l=>!l||n&&l.includes("=")?ee(s,{filter:l}):
a(l)})]}),r(H,{route:s,of:{...u,data:c},empty:\`There are no \${s.filter&&"such "}\${s.state} runs.\`,columns:{run:({id:l})=>r(
"a",{href:a(l),children:l}),started:({started:l})=>r(A,{at:l}),took:({started:l,ended:f})=>f!==null&&q(f-l),due:({due:l})=>l!==
null&&r(A,{at:l}),labels:({labels:l=[]})=>l.length>0&&r(ne,{labels:l}),error:({error:l})=>l!==null&&r(V,{text:l.message}),
handled:({handling:l})=>l==="handled"&&"by its parent"}})]}),!n&&r(W,{})]})}function Ln({route:e}){let{isOpen:t}=x(),n=F(
t?"ui.run":"run",{...e,workflow:e.name},!0),o=n.data,{labels:s=[],error:i}=o??{};return r(w,{children:[r(G,{route:e,state:o?.
state,children:o&&r(Ar,{route:e,run:o})}),r(Q,{of:n}),o&&r(w,{children:[r(D,{facts:{parent:o.parent&&r(Be,{...o.parent}),
failure:o.handling==="handled"&&"handled by the parent",started:r(A,{at:o.started}),[o.ended===null?"open for":"took"]:q(
(o.ended??o.now)-o.started),labels:s.length>0&&r(ne,{labels:s})}}),i&&r(v,{title:"Error",children:r(V,{text:[i.message,i.
stack].filter(Boolean).join(\`

\`)})}),r(v,{id:"timeline",title:"Steps",note:o.omitted>0?\`"devts workflows show" has \${M(o.omitted,"more step")}\`:"",children:r(
Fn,{run:o})}),r(He,{values:{Input:o.input,Progress:o.progress,Result:o.result}}),t?r(pe,{route:e},o.state):r(W,{})]})]})}
function Ar({route:e,run:t}){let n=[e.name,e.id],o=t.steps.find(({kind:s,state:i})=>s==="waitFor"&&i==="waiting");return r(
w,{children:[(t.state==="failed"||t.state==="blocked")&&r(Ue,{route:e,item:t}),t.ended===null&&r(w,{children:[r(T,{action:"\\
workflows send",args:n,suggested:[o?.name.replace(/#\\d+$/,"")??""]}),r(T,{action:"workflows cancel",args:n})]}),r(T,{action:"\\
workflows remove",args:n})]})}var Er={workflows:[Vn,Ln],queues:[Sn,Cn],topics:[$n,Tn],objects:[vn,kn]};function An({status:e,error:t,route:n}){let{cluster:o,
outages:s,others:i}=e,u=o.canRetry===!0,[c,a]=U(null),[l,f]=U(null),[p,d]=U(0),h=JSON.stringify([n.page,n.name,n.id]),_=n.
page==="search"?n.filter:"",m=s.length+i.length;Y(()=>{document.title=[_,n.id,n.name,o.cluster,"devts"].filter(Boolean).
join(" \\u2013 "),f(null),a(null),document.querySelector("main")?.focus({preventScroll:!0})},[h,_]),Y(()=>{c&&f(null)},[c]),
Y(()=>{scrollTo(0,0)},[h,n.after]);function g(y){f(y),d(b=>b+1)}return r(ut.Provider,{value:{...e,isOpen:u,changes:p,propose:a},
children:[r("header",{children:[r("b",{children:o.cluster}),r("nav",{class:"tabs","aria-label":"Main",children:[r("a",{href:"\\
#/","aria-current":n.page!=="nodes",children:["Application"," ",m>0&&r("span",{class:"badge is-failed",title:"Problems",
children:m})]}),r("a",{href:"#/nodes","aria-current":n.page==="nodes",children:"Nodes"})]}),u&&r(fe,{id:"search",label:"\\
Search a key, an id or a label",text:_,to:y=>y?te(y):"#/"})]}),r("main",{tabIndex:-1,children:[t&&r("p",{id:"status",class:"\\
notice is-failed",role:"alert",children:t}),r(bn,{}),r(Ir,{route:n},h)]}),r("footer",{children:["Seen from ",r(I,{id:o.self})]}),
r("p",{id:"result",role:"status",children:l&&r("span",{class:\`notice is-\${l.state}\`,children:l.text})}),c&&r(gn,{proposal:c,
onClose:()=>a(null),onOutcome:g})]})}function Ir({route:e}){let{features:t,isOpen:n}=x(),{page:o,name:s,id:i}=e;if(o==="\\
nodes")return r(Ee,{});if(o==="search")return n?r(Nn,{route:e}):r(W,{});let u=Fe.find(f=>f===o);if(!u||!s)return r(xn,{});
let[c,a]=Er[u];if(i)return r(a,{route:e});let l=t.find(f=>f.kind===u&&f.name===s)??{kind:u,name:s,href:"",note:"no figur\\
es",figures:{},reports:[]};return r(c,{route:e,feature:l})}function En(e,t){let n=e.nodes.every(({member:o,view:s})=>s||o==="failed");return[...Wr(e),...n?t.flatMap(jr):[],...t.filter(
({reports:o})=>o.length>0).flatMap(Dr)]}function jr({kind:e,name:t,href:n,reports:o}){let s=L(o,c=>c.waiting),i=o.some(({
owned:c,ownerless:a})=>c+a>0);if(e!=="objects"||s===0||i)return[];let u=\` has no owner, and \${M(s,"waiting call")}\`;return[
{isSevere:!0,symptom:"unavailable",parts:[{name:t,href:n},u]}]}function Dr({name:e,href:t,reports:n}){let o=[],s=Math.max(
...n.map(a=>a.partitions)),i=(a,l,...f)=>{if(l===0)return;let p=s>1?\`, \${l} of \${s} partitions\`:"";o.push({isSevere:a!==
"replicas",...a&&{symptom:a,transient:\`\${a} \${e}\`},parts:[{name:e,href:t},\`\${p}: \`,...f]})},u=n.reduce((a,l)=>l.ownerless>
a.ownerless?l:a);i("unavailable",u.ownerless,"no owner answers ",{node:u.id},", so calls wait");for(let{id:a,blocked:l}of n)
i("unavailable",l,{node:a}," does not reach a majority of the replicas, so calls wait");n.some(({isFrozen:a})=>a)&&i(void 0,
s,"frozen by a move or an unfinished restore, so calls are refused"),i("replicas",L(n,a=>a.underReplicated),"fewer repli\\
cas than configured");let c=L(n,a=>a.stuck);if(c>0){let a=\`: \${M(c,"published item")} \${c===1?"does":"do"} not arrive\`;o.
push({isSevere:!0,symptom:"delay",parts:[{name:e,href:t},a]})}return o}function Wr({nodes:e}){let t=Math.max(1,...e.map(
({view:u})=>u?.missingVoters??0)),[n,...o]=e.filter(({view:u})=>u?.missingVoters===t);if(n===void 0)return[];let i=\`\${o.
length>0?\` and \${M(o.length,"more node")}\`:""} cannot reach \${M(t,"voter")}, so the cluster tolerates fewer failures\`;return[
{isSevere:!1,symptom:"replicas",parts:[{node:n.id},i]}]}var Ur=9e4,Br=5e3,Hr=15e3,yt=3;function jn(e){let t=e.slice(0,yt).map(n=>({node:n}));return e.length>yt&&t.push(\`\${e.length-
yt} more\`),t.flatMap((n,o)=>o===0?[n]:[o===t.length-1?" and ":", ",n])}function qr({nodes:e,known:t=[]}){let n=e.flatMap(
({id:c,view:a})=>a?.isDatabaseDown?[{id:c,...a}]:[]);if(n.length===0)return null;let o=e.some(({view:c})=>c&&!c.isDatabaseDown&&
["web","worker"].includes(c.profile.role)),s=Math.max(...n.map(({outageTime:c})=>c)),i=n.find(c=>c.databaseError)?.databaseError,
u=t.filter(({goneFor:c})=>(c??0)>s+Br);return{kind:"database",isSevere:!0,title:[...o||n.length===1?[...jn(n.map(({id:c})=>c)),
" cannot use the database"]:["No server can use the database"],s>0?\`, for \${$(s)} now\`:""],details:[i??"The last warning\\
s have the cause."],explains:({symptom:c,node:a})=>c!==void 0&&!u.some(({id:l})=>l===a)}}function Kr({nodes:e,known:t=[]}){
let n=new Map(t.map(({id:a,role:l})=>[a,l])),o=Dn(e),s=e.filter(({id:a})=>!o.includes(a));if(!(s.some(({id:a})=>n.get(a)===
"web")&&s.every(({id:a,view:l})=>n.get(a)==="web"||n.get(a)==="server"&&l?.objects.every(f=>!f.owned))))return null;let[
u]=t.flatMap(({id:a,role:l,goneFor:f})=>l==="worker"&&f!==null?[{id:a,goneFor:f}]:[]).sort((a,l)=>a.goneFor-l.goneFor),c=u&&
o.includes(u.id)?"failed":"left";return{kind:"workers",isSevere:!0,title:["No worker is running"],details:[...u?["The la\\
st one, ",{node:u.id},\`, \${c} \${$(u.goneFor)} ago. \`]:[],"Web nodes own no keys, so calls, jobs, messages and runs wait.\\
 Start a server without callOnly."],explains:({symptom:a,node:l})=>a==="link"?o.some(f=>f===l&&n.get(f)!=="web"):a!==void 0}}
function Dn(e){let t=e.flatMap(({view:n})=>n??[]);return e.filter(({id:n,member:o,view:s})=>s===null&&(o==="failed"||o===
"suspect"||t.length>0&&t.every(({lost:i})=>i.some(u=>u.id===n)))).map(({id:n})=>n)}function In(e,t){let n=e.find(o=>o.id===
t)?.address;return e.find(o=>n&&o.address===n&&o.id!==t&&o.goneFor===null)}function zr(e,t,n){let o=new Set(n.map(u=>In(
t,u)?.id)),s=n.filter(u=>!In(t,u)).map(u=>({id:u,...t.find(c=>c.id===u)})).sort((u,c)=>(c.goneFor??0)-(u.goneFor??0)),i=[
...e.flatMap(({id:u,view:c})=>c?{id:u,role:t.find(a=>a.id===u)?.role,age:c.uptime,goneFor:-1}:[]),...s.map(u=>({...u,age:u.
joinedFor??1/0}))].sort((u,c)=>c.age-u.age);return s.filter(({role:u,goneFor:c})=>{if(typeof c!="number")return!0;let a=i.
find(l=>!o.has(l.id)&&l.age<c+Hr&&(l.goneFor??0)<c&&(!u||!l.role||l.role===u));return o.add(a?.id),!a}).map(({id:u})=>u)}
function Jr({nodes:e,known:t=[]},n,o){if(n.length===0)return null;let s=zr(e,t,n),i=s.length>0?s:n,u=i.map(m=>t.find(g=>g.
id===m)?.goneFor),c=Math.min(...u.map(m=>m??0)),a=e.every(({id:m,member:g})=>g==="failed"||!n.includes(m)),l=m=>o.some(({
symptom:g})=>g===m),f=c<Ur,p=l("unavailable")&&(f&&s.length>0||l("replicas")),d=e.flatMap(({view:m})=>m?.lost??[]).find(
({id:m})=>s.includes(m))?.why,h=a?\` failed\${c>0?\` \${$(c)} ago\`:""}\`:\` \${i.length===1?"does":"do"} not answer\`,_=p?"Calls\\
 wait.":a&&!l("unavailable")?"The other nodes continue.":"";return{kind:"nodes",isSevere:p||!a,isRepaired:!l("replicas")&&
s.length===0,isOver:a&&!f&&!l("replicas"),title:[...jn(i),h],details:[d?\`\${d.replace("cannot be dialled: ","")}. \`:"",_],
explains:({symptom:m,node:g=""})=>m==="link"?n.includes(g):m==="replicas"||m==="loss"&&f||m!==void 0&&p}}function Wn(e,t){
let n=qr(e)??Kr(e),o=Dn(e.nodes).filter(c=>!n?.explains({isSevere:!0,parts:[],symptom:"link",node:c})),s=Jr(e,o,t.filter(
c=>!n?.explains(c))),i=t,u=[];for(let c of[n,s].filter(a=>a!==null)){let a=i.filter(c.explains);if(i=i.filter(l=>!a.includes(
l)),!c.isRepaired)if(c.isOver){let l=[...c.title,": ",...c.details];i=[...i,{isSevere:!1,parts:l}]}else u.push({...c,results:a})}
return{outages:u,others:i}}var qe=class{#e=new Map;#t=new Map;#n=0;next(t){[this.#e,this.#t,this.#n]=[this.#t,new Map,t]}of(t,n,o=this.#n){let s=JSON.
stringify(t),i=this.#e.get(s)??[],u=i.at(-1),a=u&&(n<u[1]||o<u[0])?[]:i.filter(f=>f===u||o-f[0]<=1e4);this.#t.set(s,[...a,
[o,n]]);let[l]=a;return l&&o>l[0]?(n-l[1])*1e3/(o-l[0]):null}};function Un(e,t){let{compare:n}=new Intl.Collator("en",{numeric:!0}),o=e.nodes.map(({view:c,...a})=>({...a,view:c&&{...c,
lost:c.lost.filter(({id:l})=>!ae(l))}})),s=o.filter(({id:c,view:a})=>!ae(c)||c===e.self&&o.some(l=>l.member==="alive"&&a?.
lost.some(f=>f.id===l.id))).sort((c,a)=>n(t(c.id),t(a.id))),i=o.map(c=>s.indexOf(c)),u=e.links.flatMap(([c,a,...l])=>{let[
f=-1,p=-1]=[i[c],i[a]];return f<0||p<0?[]:[[f,p,...l]]});return{...e,nodes:s,links:u}}var Bn=["growing","stuck","shrinking","paused"];function Gr(e,t){let n=e.filter(([i])=>i<=13e4&&i>=1e4),o=n.findLast(([i])=>i>=
3e4)??n[0];if(o&&o[1]>t)return n.reduce((i,u)=>u[1]>=i[1]?u:i);if(n.findLast(([i])=>i>=5e4)?.[1]!==t)return n.findLast(([
,i])=>i<=t/20)??n[0]}function Qr(e,t){let{count:n,wait:o,past:s}=e;if(n===null)return[];let[i,u]=Gr(s,n)??[0,n],c=n-u;if(o!==
null&&o<(c>0?15e3:6e4))return[];let a=t?"paused":c>0?"growing":c<0?"shrinking":"stuck";return[{...e,count:n,state:a,change:c,
within:i}]}function Hn({trends:e=[],queues:t=[]}){let n=({kind:o,name:s})=>o==="queue"&&t.some(i=>i.name===s&&i.stats?.paused);
return e.flatMap(o=>Qr(o,n(o))).sort((o,s)=>Bn.indexOf(o.state)-Bn.indexOf(s.state))}var Xr=6e5;function qn({nodes:e,queues:t=[],topics:n=[],workflows:o=[],unused:s=[]}){let i=[...t.map(({outbox:c})=>c?.problem),
...n.map(({outboxProblem:c})=>c),...o.map(({outbox:c})=>c)],u=e.flatMap(({view:c})=>c?.oldSnapshot??[]).slice(0,1);return[
...i.flatMap(c=>c?[{isSevere:!0,symptom:"delay",parts:[ie(c)]}]:[]),...[...s,...u].map(c=>({isSevere:!1,parts:[ie(c)]})),
...o.flatMap(eo),...t.flatMap(Zr),...n.flatMap(Yr)]}function bt(e,t){let n=[\`The \${e} \`,{name:t,href:k(\`\${e}s\`,t)}," doe\\
s not answer"];return[{isSevere:!0,symptom:"unavailable",transient:\`silent \${t}\`,parts:n}]}function Zr({name:e,counts:t,
outbox:n,failed:o}){if(n?.isOrphaned)return[];if(t===null)return bt("queue",e);let s=(t.failed??0)-o.filter(({isPending:c})=>c).
length,i=k("queues",e,"",{state:"failed"}),u=["The queue ",{name:e,href:i},\` has \${M(s,"failed job")}\`];return s>0?[{isSevere:!1,
parts:u,transient:\`failed \${e}\`}]:[]}function Yr({name:e,hasServer:t,stats:n}){if(!n)return t?bt("topic",e):[];let o=[];
for(let s of n.consumers){let i={name:s.name,href:k("topics",e,s.name)},u=(l,f)=>o.push({isSevere:l,parts:["The consumer\\
 ",i," of ",{name:e,href:k("topics",e)},f]}),c=Math.floor(100*s.bytes/n.maxBytes),a=s.error?"":"; start or add workers, \\
or remove it";c>=50?u(!0,\` needs \${c} % of maxBytes, and publishing fails at 100 %\${a}\`):s.oldestWait>=Xr&&u(!1,\` is \${$(
s.oldestWait)} behind\${a}\`),s.failed>0&&u(!1,\` has \${M(s.failed,"dead letter")}\`)}return o}function eo({name:e,hasServer:t,
health:n}){if(!n)return bt("workflow",e);let o=t?"start servers that execute runs, or add some":"no server has it",s={blocked:"\\
: its code no longer matches the stored steps. Roll the deploy back, or fix it",failed:"",overdue:\`, for up to \${$(n.delay)}\\
: \${o}\`};return["blocked","failed","overdue"].filter(i=>n[i]>0).map(i=>({isSevere:i!=="failed",parts:["The workflow ",{name:e,
href:k("workflows",e,"",{state:i})},\` has \${M(n[i],\`\${i} run\`)}\${s[i]}\`],...i==="overdue"&&{symptom:"delay"},...i==="fai\\
led"&&{transient:\`failed \${e}\`}}))}var Kn=5e3,Ke=class{#e=new qe;#t=new Me;#n=[];#r=new Map;#o=null;add(t,n){let o=this.#e;o.next(n);let s=un(t.known??[]),
i=Un(t,y=>s.get(y)??he(y)),u=_n(i,o),c=nn(i,o),a=this.#n=on(i,this.#n),l=this.#t.add(i,n),f=i.nodes.map(({id:y,view:b})=>{
let C=E=>b&&o.of([E,y],b.counters[E]??0,b.uptime);return{sent:C("sent"),received:C("received")}}),p=[...En(i,u),...qn(i),
...Yt(i),...en(i),...rn(c),...sn(a),...tn(l)].sort((y,b)=>Number(b.isSevere)-Number(y.isSevere)),{outages:d,others:h}=Wn(
i,p),_=Hn(i),m=this.#s(h,n),g=this.#o??=n;return{outages:d,others:m,isChecking:n-g<Kn&&[...this.#r.values()].includes(g),
cluster:i,names:s,features:u,backlogs:_,events:c,states:a,troubles:l,traffic:f}}#s(t,n){let o=this.#r,s=this.#r=new Map;
return t.filter(({transient:i})=>{if(i===void 0)return!0;let u=o.get(i)??n;return s.set(i,u),n-u>=Kn})}};var to=3e4,no=document.body.appendChild(document.createElement("div")),ro=new Ke,ze=null,Je="";function wt(){Et(ze?r(An,
{status:ze,error:Je,route:Zt(location.hash)}):r("main",{id:"status",children:Je||"Connecting\\u2026"}),no)}async function zn(){
let e=1e3;if(!document.hidden)try{let t=AbortSignal.timeout(to),n=JSON.parse(await de("cluster",{signal:t}));ze&&(e=Math.
max(e,n.nodes.length*20)),[ze,Je]=[ro.add(n,performance.now()),""]}catch(t){Je=\`The server does not answer: \${ge(t)}; re\\
trying\`}setTimeout(zn,e),wt()}addEventListener("hashchange",wt);addEventListener("keydown",e=>{let t=document.getElementById(
"search");e.key!=="/"||!t||e.target instanceof HTMLInputElement||(e.preventDefault(),t.focus())});wt();zn();})();
`;
